/** Makes VitePress read a page as GitHub does, because the same Markdown is read in both places. */
import { statSync } from "node:fs";
import { join, posix } from "node:path";
import { sitePathOf } from "./pages.ts";

/** These are the parts of markdown-it that are used here. Its own types are installed only with the generator. */
interface Token {
  type: string;
  tag: string;
  content: string;
  readonly children: Token[] | null;
  attrGet(name: string): string | null;
  attrSet(name: string, value: string): void;
}
interface State {
  readonly tokens: Token[];
  readonly env: { readonly relativePath?: string };
  readonly inlineMode: boolean;
  readonly Token: new (type: string, tag: string, nesting: number) => Token;
}
interface MarkdownIt {
  readonly core: { readonly ruler: { push(name: string, rule: (state: State) => void): void } };
}

/** Returns VitePress's options for Markdown. */
export function githubMarkdown(root: string) {
  return {
    anchor: { slugify: githubSlug },
    // VitePress would take `{name}` for attributes, and the addresses of examples for links.
    attrs: { disable: true },
    linkify: false,
    config(markdown: MarkdownIt): void {
      markdown.core.ruler.push("github", (state) => {
        for (const block of state.tokens) {
          for (const token of [block, ...(block.children ?? [])]) showHtmlAsText(token);
          redirectLinks(block.children ?? [], join(root, posix.dirname(state.env.relativePath ?? "")));
        }
        demoteEmptyHeaders(state.tokens);
        if (!state.inlineMode) hideFromVue(state);
      });
    },
  };
}

function githubSlug(heading: string): string {
  return heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N} _-]/gu, "")
    .replaceAll(" ", "-");
}

/** The pages have no HTML but comments and line breaks, so anything else is a placeholder such as `<name>`. */
function showHtmlAsText(token: Token): void {
  if (!token.type.startsWith("html_") || token.content === "<br>") return;
  token.type = "text";
  token.content = token.content.replaceAll(/<!--.*?-->/gs, "");
}

/** A link to a file leads to that file's page. A folder has no page, so only the text of its link stays. */
function redirectLinks(tokens: readonly Token[], directory: string): void {
  let isFolder = false;
  for (const token of tokens) {
    if (token.type === "link_open") {
      const [, file, anchor] = /^([^#:]+)(#.*|)$/.exec(token.attrGet("href") ?? "") ?? [];
      isFolder = !!file && statSync(join(directory, file), { throwIfNoEntry: false })?.isDirectory() === true;
      if (file) token.attrSet("href", `${sitePathOf(file)}${anchor}`);
    }
    if (isFolder && token.type.startsWith("link_")) token.type = "text";
  }
}

/** Markdown has only header cells in a table's first row, but screen readers expect each to have a text. */
function demoteEmptyHeaders(tokens: readonly Token[]): void {
  for (const [at, token] of tokens.entries()) {
    const inside = tokens[token.type === "th_open" ? at + 1 : at - 1];
    if (token.tag === "th" && inside?.content === "") token.tag = "td";
  }
}

/** VitePress compiles each page as a template of Vue, which would evaluate `{{ … }}`. */
function hideFromVue({ tokens, Token }: State): void {
  const html = (content: string): Token => Object.assign(new Token("html_block", "", 0), { content });
  tokens.unshift(html("<div v-pre>"));
  tokens.push(html("</div>"));
}

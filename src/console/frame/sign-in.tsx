import { useSignal } from "@preact/signals";
import { useEffect } from "preact/hooks";
import { isSigningIn, notice, signInWithToken } from "../client/session.ts";
import { Note } from "../parts/blocks.tsx";
import { Command, TextWithCommands } from "../parts/command.tsx";

/** The sign-in screen, which is shown while there is no session. */
export function SignIn() {
  const token = useSignal("");
  useEffect(() => {
    document.title = "Sign in · guacamole";
  }, []);
  const submit = (event: Event) => {
    event.preventDefault();
    void signInWithToken(token.value);
  };
  return (
    <main class="sign-in">
      <p class="brand">
        <img src="/swagger/icon.svg" alt="" />
        guacamole
      </p>
      <div class="card">
        <h1>Sign in</h1>
        <div role="status">
          {isSigningIn.value ? (
            <Note tone="busy">Signing in…</Note>
          ) : (
            notice.value !== null && (
              <Note tone="plain">
                <TextWithCommands text={notice.value} />
              </Note>
            )
          )}
        </div>
        <p>Run this on a member's host, and open the link that it prints.</p>
        <Command text="guacamole console" isBlock />
        <p class="or">or</p>
        <form class="stack" onSubmit={submit}>
          <label class="field">
            Paste an API token
            <input
              type="password"
              required
              autocomplete="off"
              maxLength={16_384}
              value={token.value}
              onInput={({ currentTarget }) => (token.value = currentTarget.value)}
            />
          </label>
          <button type="submit" class="button main" disabled={isSigningIn.value}>
            Sign in
          </button>
        </form>
      </div>
      <p class="quiet">
        The browser does not keep the token. You stay signed in in this tab, for at most 12 hours.
      </p>
    </main>
  );
}

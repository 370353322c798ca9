/**
 * The entry point of the web console, which every member serves at `/console` (`roadmap/0024-console.md`).
 */
import { render } from "preact";
import { session, signIn } from "./client/session.ts";
import { Frame } from "./frame/frame.tsx";
import { SignIn } from "./frame/sign-in.tsx";

function Console() {
  return session.value === null ? <SignIn /> : <Frame session={session.value} />;
}

signIn();
render(<Console />, document.getElementById("console") ?? document.body);

import { h } from "../dom.js";
import { sentence } from "../format.js";
import { field, onSubmit } from "../forms.js";
import { login } from "../login.js";
import { redraw } from "../page.js";
import { linkTo } from "../route.js";
import { messageOf } from "../session.js";
import { empty } from "../widgets.js";

/** @import {Drawing, UserContext} from "./index.js" */

/** @type {string | undefined} why the latest attempt has failed */
let failure;
let busy = false;

const onsubmit = onSubmit(async (values, data) => {
  if (busy) return;
  const file = data.get("file");
  busy = true;
  failure = undefined;
  redraw();
  try {
    await login.logIn(values, file instanceof File && file.name ? file : undefined);
  } catch (error) {
    failure = messageOf(error);
  }
  busy = false;
  redraw();
});

/** Takes the place of any view that needs a login. */
export function loginForm() {
  if (!login.state?.login) {
    const how = ["Turn them on with ", h("code", {}, "console { login: true }"), "."];
    return h("section.card", { key: "off" }, empty("Logins are off on this server", how));
  }
  if (login.state.refusal) {
    return h("section.card", { key: "refused" }, empty("You cannot log in here", sentence(login.state.refusal)));
  }
  const ended = "Your session has ended. It has expired, your user was revoked, or the server has restarted.";
  const notice = failure ? h("p.notice.bad", {}, sentence(failure)) : login.ended && h("p.notice.warn", {}, ended);
  const options = [
    field("Inbox prefix", "inbox_prefix", "", { placeholder: "_INBOX" }),
    field("JetStream domain", "domain", "", { placeholder: "that of this server" }),
  ];
  const form = h(
    "form.stacked",
    { onsubmit, "aria-label": "Log in" },
    h("h2", {}, "Log in with your NATS credentials"),
    h("p.second", {}, "You see and can do what your user's permissions allow."),
    h("div", { key: "notice", role: "alert" }, notice),
    field("User", "user", "", { autocomplete: "username" }),
    field("Password", "password", "", { type: "password", autocomplete: "current-password" }),
    h("div.or", { key: "token" }, "or"),
    field("Token", "token", "", { type: "password" }),
    h("div.or", { key: "file" }, "or"),
    field("Credentials file", "file", "", { type: "file" }),
    h("p.second", { key: "seed" }, "A .creds or .nk file. Its seed stays in this browser, which only signs with it."),
    h("details", {}, h("summary", {}, "More"), h("div.stacked", {}, options)),
    h("button.button.primary", { "aria-disabled": busy && "true" }, "Log in"),
  );
  return h("section.card.login", { key: "login" }, form);
}

/**
 * Leaves the login page for the user's first view.
 * @param {UserContext} context
 * @returns {Promise<Drawing>}
 */
export async function afterLogin({ identity }) {
  location.replace(linkTo(identity.system ? "overview" : "data"));
  return () => null;
}

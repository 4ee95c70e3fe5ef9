// Follows one message through the servers, without delivering it.

import { messageFields, messageFrom } from "../actions.js";
import { post } from "../backend.js";
import { h } from "../dom.js";
import { sentence } from "../format.js";
import { onSubmit } from "../forms.js";
import { login } from "../login.js";
import { redraw } from "../page.js";
import { messageOf } from "../session.js";
import { card, empty } from "../widgets.js";
import { picture } from "./way.js";

/** @import {TraceEvent} from "../../backend.js" */
/** @import {Values} from "../forms.js" */
/** @import {Drawing, UserContext} from "./index.js" */

/**
 * @param {UserContext} context
 * @returns {Promise<Drawing>}
 */
export async function trace({ params, identity }) {
  /** @type {{busy?: boolean, error?: string, events?: TraceEvent[]}} */
  let state = {};
  /** @param {Values} values */
  const run = async (values) => {
    if (state.busy) return;
    state = { busy: true };
    redraw();
    try {
      const response = await post("actions/trace", messageFrom(values).body, login.state?.csrf_token);
      state = { events: response.trace.events };
    } catch (error) {
      state = { error: messageOf(error) };
    }
    redraw();
  };
  const fields = messageFields(params.subject ?? "");
  const warning = "Nothing is delivered or stored, but transforms really run: they may call services and keep state.";
  const scope = "You trace in the system account. For an application's message, log in as a user of its account.";
  return () => {
    const { busy, error, events } = state;
    const submit = h("button.button.primary", { "aria-disabled": busy && "true" }, "Trace");
    const form = h(
      "form.stacked.padded",
      { onsubmit: onSubmit(run), "aria-label": "Trace" },
      identity.system && h("p.second", {}, scope),
      fields,
      h("div.beside", {}, submit, h("p.second", {}, warning)),
    );
    const hint = "The picture shows its mappings, transforms, servers, streams and subscribers.";
    const waiting = busy ? empty("Tracing…") : !error && empty("Enter a message to see where it would go", hint);
    const failure = h("div.padded", { role: "alert" }, error && h("p.notice.bad", {}, sentence(error)));
    const result = card("Its way", null, failure, events ? picture(events) : waiting);
    return h("div.trace", { key: "trace" }, card("Message", null, form), result);
  };
}

// Follows a subject. The page keeps only the latest messages, and the server samples a busy subject.

import { publish } from "../actions.js";
import { request, urlOf } from "../backend.js";
import { h } from "../dom.js";
import { plural } from "../format.js";
import { button, field, queryForm } from "../forms.js";
import { formatChoice, messageList } from "../messages.js";
import { redraw } from "../page.js";
import { problem } from "../scan.js";
import { messageOf } from "../session.js";
import { toolbar } from "../table.js";
import { badge, empty } from "../widgets.js";

/** @import {FollowEvent} from "../../backend.js" */
/** @import {Query} from "../api.js" */
/** @import {Row} from "../messages.js" */
/** @import {Drawing, UserContext} from "./index.js" */

const maxRows = 100;
const redrawMilliseconds = 200;

class Follower {
  /** @type {Row[]} the newest first */
  rows = [];
  received = 0;
  gaps = 0;
  /** @type {"connecting" | "following" | "stopped"} */
  state = "connecting";
  /** @type {string | undefined} */
  error;
  #abort = new AbortController();
  #timer = 0;

  /**
   * @param {Query} query
   * @param {AbortSignal} leaving
   */
  async run(query, leaving) {
    const signal = AbortSignal.any([leaving, this.#abort.signal]);
    try {
      await this.#read(await request(urlOf("follow", query), { signal }));
    } catch (error) {
      if (!signal.aborted) this.error = error instanceof TypeError ? "the connection is lost" : messageOf(error);
    }
    this.state = "stopped";
    redraw();
  }

  stop() {
    this.#abort.abort();
  }

  /** @param {Response} response one JSON event per line */
  async #read(response) {
    const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
    let rest = "";
    for (let chunk = await reader?.read(); chunk?.value !== undefined; chunk = await reader?.read()) {
      const lines = (rest + chunk.value).split("\n");
      rest = lines.pop() ?? "";
      for (const line of lines) this.#take(JSON.parse(line));
      this.#redrawSoon();
    }
  }

  /** @param {FollowEvent} event */
  #take({ subscribed, gap, message, error }) {
    if (error) throw new Error(error);
    if (subscribed) this.state = "following";
    if (gap) this.gaps++;
    if (!message) return;
    this.received++;
    this.rows = [{ key: this.received, message }, ...this.rows.slice(0, maxRows - 1)];
  }

  #redrawSoon() {
    if (this.#timer) return;
    this.#timer = setTimeout(() => {
      this.#timer = 0;
      redraw();
    }, redrawMilliseconds);
  }
}

/** @param {Follower} follower */
function status(follower) {
  const { state, received } = follower;
  return [
    badge(state, state === "following" ? "ok" : "plain"),
    h("span.second", {}, plural(received, "message"), received > maxRows && `, of which the last ${maxRows} are kept`),
    state !== "stopped" && button("Stop", () => follower.stop()),
  ];
}

/**
 * @param {UserContext} context
 * @returns {Promise<Drawing>}
 */
export async function live({ params: { subject, filter }, signal }) {
  const follower = new Follower();
  if (subject) void follower.run({ subject, filter }, signal);
  const form = queryForm("Follow", [
    field("Subject", "subject", subject, { placeholder: "orders.>", required: true }),
    field("Filter expression", "filter", filter, { placeholder: "json.total >= 50", wide: true }),
  ]);
  const publishButton = h("div.pager", {}, button("Publish…", () => publish(subject ?? "")));
  const list = () => {
    if (!subject) return empty("Follow a subject", "You get copies of its messages, and take none from anybody.");
    if (follower.rows.length > 0) return messageList("Live messages", follower.rows);
    return !follower.error && empty("No message yet");
  };
  const sampled = h("p.notice.warn.inset", {}, "Messages arrive faster than they can be shown, so this is a sample.");
  return () => {
    const controls = toolbar([formatChoice(), subject && status(follower)], publishButton);
    const notices = [follower.error && problem(follower.error), follower.gaps > 0 && sampled];
    return h("section.card", {}, form, controls, notices, list());
  };
}

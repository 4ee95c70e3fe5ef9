// Loads the views that need a login. They do not wait for the monitoring endpoints, and each has its own pace.

import { RequestError } from "./backend.js";
import { login } from "./login.js";
import { redraw } from "./page.js";
import { Rates } from "./rates.js";
import { currentRoute } from "./route.js";
import { messageOf } from "./session.js";
import { loginForm } from "./views/login.js";
import { empty } from "./widgets.js";

/** @import {Drawing, UserView} from "./views/index.js" */

export class Loader {
  /** @type {Drawing | undefined} */
  drawing;
  /** @type {string | undefined} why the latest load has failed */
  error;
  paused = false;
  #rates = new Rates();
  #abort = new AbortController();
  #timer = 0;
  /** The URL fragment that the drawing belongs to. */
  #drawn = "";

  /** Ends all requests of the view, and forgets its data. */
  clear() {
    this.#stop();
    this.drawing = undefined;
    this.error = undefined;
  }

  #stop() {
    clearTimeout(this.#timer);
    this.#abort.abort();
    this.#abort = new AbortController();
  }

  /** @param {UserView} view */
  async load(view) {
    this.#stop();
    const { signal } = this.#abort;
    const { hash } = location;
    try {
      const drawing = await this.#open(view, signal);
      if (signal.aborted) return;
      this.drawing = drawing;
      this.error = undefined;
      this.#drawn = hash;
    } catch (error) {
      if (signal.aborted) return;
      if (hash !== this.#drawn) this.drawing = undefined;
      this.error = messageOf(error);
      if (error instanceof RequestError && error.status === 401) void login.poll();
    }
    redraw();
    if (login.identity) this.#schedule(view);
  }

  /** @param {UserView} view */
  #schedule(view) {
    if (!view.refreshSeconds) return;
    const due = () => (this.paused || document.hidden ? this.#schedule(view) : void this.load(view));
    this.#timer = setTimeout(due, view.refreshSeconds * 1000);
  }

  /**
   * @param {UserView} view
   * @param {AbortSignal} signal
   * @returns {Promise<Drawing | undefined>}
   */
  async #open(view, signal) {
    const { identity, state } = login;
    if (!state) return undefined;
    if (!identity) return loginForm;
    if (!view.offeredTo(identity)) {
      const needed = identity.system ? "an account that has streams" : "the system account";
      return () => empty("This view is not for your account", `Log in as a user of ${needed}.`);
    }
    this.#rates.sweep();
    return view.open({ params: currentRoute().params, identity, signal, rates: this.#rates });
  }
}

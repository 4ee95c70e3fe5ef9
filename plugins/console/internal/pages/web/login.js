// Who has logged in. The server holds the session; the page learns of its end at the next refresh.

import { post, read, RequestError } from "./backend.js";
import { maxFileSize, openCredentials } from "./nkeys.js";
import { page } from "./page.js";
import { toBase64 } from "./payload.js";
import { messageOf } from "./session.js";

/** @import {Action, SessionDocument} from "../backend.js" */

const pollMilliseconds = 10_000;

class Login {
  /** @type {SessionDocument | undefined} undefined until the server has responded */
  state;
  /** Whether the latest session has ended without a logout. */
  ended = false;
  /** @type {string | undefined} why the latest poll has failed */
  failure;
  /** Counts the changes of state, so that a slow poll cannot undo a login. */
  #changes = 0;
  #polling = false;

  get identity() {
    return this.state?.identity;
  }

  /** Whether the page is on the console's own port, which has no monitoring endpoints. */
  get standalone() {
    return Boolean(this.state?.standalone);
  }

  /** Asks for the session, unless logins are known to be off. A failure keeps the state. */
  async poll() {
    if (this.state?.login === false || this.#polling) return;
    this.#polling = true;
    const changes = this.#changes;
    /** @type {SessionDocument | undefined} */
    let next;
    try {
      next = await read("session", {}, AbortSignal.timeout(pollMilliseconds));
      this.failure = undefined;
    } catch (error) {
      if (error instanceof RequestError && error.status === 404) next = { login: false };
      else this.failure = messageOf(error);
    }
    this.#polling = false;
    if (!next || changes !== this.#changes || JSON.stringify(next) === JSON.stringify(this.state)) return;
    this.ended = Boolean(this.identity);
    this.#set(next);
  }

  /**
   * @param {Record<string, string>} fields of the login request
   * @param {File} [file] with a seed
   */
  async logIn(fields, file) {
    if (file && file.size > maxFileSize) throw new Error("the file is too large for a credentials file");
    const key = file && (await openCredentials(new Uint8Array(await file.arrayBuffer())));
    let response = await post("login", { ...fields, ...key?.identity });
    if (key && response.attempt) {
      const signature = toBase64(await key.sign(response.nonce));
      response = await post("login-signature", { attempt: response.attempt, signature });
    }
    this.ended = false;
    this.#set(response);
  }

  async logOut() {
    const next = await post("logout", {}, this.state?.csrf_token).catch((error) => {
      if (error instanceof RequestError && error.status === 401) return { login: true, standalone: this.standalone };
      throw error;
    });
    this.ended = false;
    this.#set(next);
  }

  /**
   * Performs an action, and returns the sentence that describes its result.
   * @param {string} name
   * @param {Action} body
   * @returns {Promise<string>}
   */
  async act(name, body) {
    const { result } = await post(`actions/${name}`, body, this.state?.csrf_token);
    return result;
  }

  /** @param {SessionDocument} state */
  #set(state) {
    this.state = state;
    this.#changes++;
    page.dispatchEvent(new Event("login"));
  }
}

export const login = new Login();

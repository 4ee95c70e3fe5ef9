// The dialog of an action: its form, if it has one, and then a confirmation that repeats what will be sent.

import { h, render } from "./dom.js";
import { sentence } from "./format.js";
import { button, onSubmit } from "./forms.js";
import { login } from "./login.js";
import { page, showToast } from "./page.js";
import { messageOf } from "./session.js";
import { facts } from "./widgets.js";

/** @import {Action} from "../backend.js" */
/** @import {Child} from "./dom.js" */
/** @import {Values} from "./forms.js" */

/**
 * @typedef {object} Confirmation
 * @property {Action} body
 * @property {[label: string, value: Child][]} facts
 * @property {string} effect
 */

/**
 * @typedef {object} Prompt
 * @property {string} title
 * @property {string} action its name in the API
 * @property {string} verb of the confirming button
 * @property {boolean} [danger]
 * @property {Child} [fields]
 * @property {(values: Values) => Confirmation} confirmation throws if the values are invalid
 */

class ActionDialog {
  #element = document.createElement("dialog");
  #prompt;
  /** @type {Confirmation | undefined} undefined while the form is shown */
  #confirmation;
  /** @type {string | undefined} */
  #error;
  #busy = false;

  /** @param {Prompt} prompt */
  constructor(prompt) {
    this.#prompt = prompt;
    if (!prompt.fields) this.#confirmation = prompt.confirmation({});
  }

  open() {
    this.#element.setAttribute("aria-labelledby", "dialog-title");
    this.#element.addEventListener("close", () => this.#element.remove());
    document.body.append(this.#element);
    this.#draw();
    this.#element.showModal();
    this.#focus();
  }

  /** A confirmation starts on the harmless button, so that a repeated Enter confirms nothing. */
  #focus() {
    const target = this.#element.querySelector(this.#confirmation ? ".confirm .button" : "input, textarea, select");
    if (target instanceof HTMLElement) target.focus();
  }

  /** @param {() => Confirmation | undefined} next */
  #step(next) {
    try {
      this.#confirmation = next();
      this.#error = undefined;
    } catch (error) {
      this.#error = messageOf(error);
    }
    this.#draw();
    this.#focus();
  }

  /** @param {Action} body */
  async #perform(body) {
    if (this.#busy) return;
    this.#busy = true;
    this.#error = undefined;
    this.#draw();
    try {
      showToast({ text: await login.act(this.#prompt.action, body), tone: "ok" });
      this.#element.close();
      page.dispatchEvent(new Event("action"));
    } catch (error) {
      this.#error = messageOf(error);
      if (!this.#element.open) showToast({ text: sentence(this.#error), tone: "bad" });
    }
    this.#busy = false;
    this.#draw();
  }

  #draw() {
    const { title, fields, confirmation } = this.#prompt;
    const onsubmit = onSubmit((values) => this.#step(() => confirmation(values)));
    const buttons = h("div.buttons", {}, this.#cancel(), h("button.button.primary", {}, "Continue"));
    render(this.#element, [
      h("h2", { id: "dialog-title" }, title),
      h("div", { key: "error", role: "alert" }, this.#error && h("p.notice.bad", {}, sentence(this.#error))),
      fields && h("form.stacked", { onsubmit, hidden: Boolean(this.#confirmation) }, fields, buttons),
      this.#confirmation && this.#confirmStep(this.#confirmation),
    ]);
  }

  #cancel() {
    return button("Cancel", () => this.#element.close());
  }

  /** @param {Confirmation} confirmation */
  #confirmStep({ body, effect, facts: list }) {
    const { verb, danger, fields } = this.#prompt;
    const attributes = { class: danger && "danger", "aria-disabled": this.#busy && "true" };
    const confirm = h("button.button.primary", { ...attributes, onclick: () => this.#perform(body) }, verb);
    const back = fields && button("Back", () => this.#step(() => undefined));
    const buttons = h("div.buttons", {}, this.#cancel(), back, confirm);
    return h("div.confirm", { key: "confirm" }, facts(list), h("p", {}, effect), buttons);
  }
}

/** @param {Prompt} prompt */
export function ask(prompt) {
  new ActionDialog(prompt).open();
}

export function closeDialogs() {
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
}

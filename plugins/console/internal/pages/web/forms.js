// Labelled controls, and forms whose values become URL parameters.

import { h } from "./dom.js";
import { reload } from "./page.js";
import { linkWith } from "./route.js";

/** @import {Query} from "./api.js" */
/** @import {Child} from "./dom.js" */

/** @typedef {Record<string, string>} Values */

/**
 * @param {string} label
 * @param {Child} control
 * @param {string} [classes]
 */
function labelled(label, control, classes) {
  return h("label.field", { key: label, class: classes }, h("span", {}, label), control);
}

/**
 * @param {string} label
 * @param {string} name
 * @param {string} value
 * @param {Record<string, unknown>} attributes of the input; `wide` gives it more room
 */
export function field(label, name, value = "", { wide, ...attributes } = {}) {
  const plain = { autocomplete: "off", autocapitalize: "off", spellcheck: "false" };
  return labelled(label, h("input", { name, value, ...plain, ...attributes }), wide ? "wide" : undefined);
}

/**
 * @param {string} label
 * @param {string} name
 * @param {string} value
 * @param {Record<string, unknown>} attributes
 */
export function textArea(label, name, value = "", attributes = {}) {
  return labelled(label, h("textarea", { name, value, spellcheck: "false", ...attributes }));
}

/**
 * @param {string} label
 * @param {string} name
 * @param {[value: string, text: string][]} options
 * @param {string} value
 */
export function select(label, name, options, value = options[0][0]) {
  const choices = options.map(([option, text]) => h("option", { value: option }, text));
  return labelled(label, h("select", { name, value }, choices));
}

/**
 * Returns a submit handler. The browser itself never sends a form.
 * @param {(values: Values, data: FormData) => void} submit
 */
export function onSubmit(submit) {
  /** @param {SubmitEvent} event */
  return (event) => {
    event.preventDefault();
    const data = new FormData(/** @type {HTMLFormElement} */ (event.target));
    const texts = [...data].flatMap(([name, value]) => (typeof value === "string" ? [[name, value]] : []));
    submit(Object.fromEntries(texts), data);
  };
}

/**
 * Goes to a link, or loads the view again if it is there already.
 * @param {string} link
 */
export function visit(link) {
  if (new URL(link, location.href).hash === location.hash) reload();
  else location.assign(link);
}

/**
 * Returns a form that restarts the view's list with the values of its fields.
 * @param {string} verb
 * @param {Child} fields
 * @param {(values: Values) => Query} toParams
 */
export function queryForm(verb, fields, toParams = (values) => values) {
  const onsubmit = onSubmit((values) => {
    const trimmed = Object.fromEntries(Object.entries(values).map(([name, value]) => [name, value.trim()]));
    visit(linkWith({ seq: undefined, ...toParams(trimmed) }));
  });
  return h("form.query", { key: "query", onsubmit }, fields, h("button.button.primary", {}, verb));
}

/**
 * @param {string} text
 * @param {() => void} onclick
 * @param {boolean} [danger]
 */
export function button(text, onclick, danger) {
  return h("button.button", { type: "button", onclick, class: danger && "danger" }, text);
}

// What views and dialogs ask of the main loop, as events, so that they need not import it.

/** @import {Tone} from "./widgets.js" */

export const page = new EventTarget();

/** Draws the page again, after a change of state that is not in the URL. */
export function redraw() {
  page.dispatchEvent(new Event("redraw"));
}

/** Loads the current view again. */
export function reload() {
  page.dispatchEvent(new Event("reload"));
}

/** @type {{text: string, tone: Tone} | undefined} the outcome of the latest action, until it is dismissed */
export let toast;

/** @param {typeof toast} next */
export function showToast(next) {
  toast = next;
  redraw();
}

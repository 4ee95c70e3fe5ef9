// Charts of the history, drawn by uPlot.

import { h } from "./dom.js";
import { clock } from "./format.js";
import { historySeconds } from "./history.js";

/** @import {Value} from "./format.js" */
/** @import {History, Metric} from "./history.js" */

/**
 * @typedef {object} Chart
 * @property {string} title
 * @property {[label: string, metric: Metric][]} lines one or two
 * @property {(value: Value) => string} format
 * @property {"binary" | "whole"} [steps] of the value axis; decimal by default
 */

/** @typedef {Chart & {data: uPlot.AlignedData}} Model */

const colours = ["#0d9488", "#7c6cf0"];
const minSpanSeconds = 60;
const darkScheme = matchMedia("(prefers-color-scheme: dark)");

const steps = {
  binary: Array.from({ length: 60 }, (_, i) => 2 ** i),
  whole: Array.from({ length: 15 }, (_, i) => [1, 2, 5].map((n) => n * 10 ** i)).flat(),
};

/**
 * @param {History} history
 * @param {Chart} definition
 */
export function chart(history, definition) {
  const { title, lines, format } = definition;
  const data = [history.points.map((s) => s.time)];
  const columns = lines.map(([, metric]) => history.points.map((s) => s.values[metric] ?? null));
  const summary = lines.map(([label, metric]) => `${label} ${format(history.latest(metric))}`).join(", ");
  const model = { ...definition, data: [...data, ...columns] };
  return h(
    "section.card.chart",
    { key: title },
    h("h2", {}, title),
    h("time-chart", { model, role: "img", "aria-label": `${title}: ${summary}` }),
  );
}

/**
 * @param {HTMLElement} element
 * @param {Model} model
 * @returns {uPlot.Options}
 */
function options(element, { lines, format, steps: kind }) {
  /** @param {string} name */
  const themed = (name) => () => getComputedStyle(element).getPropertyValue(name);
  const font = `11px ${getComputedStyle(element).fontFamily}`;
  const grid = { stroke: themed("--line"), width: 1 };
  const axis = { font, grid, stroke: themed("--muted"), ticks: { show: false } };
  return {
    ...size(element),
    padding: [8, 4, 0, 0],
    cursor: { y: false, drag: { x: false, y: false } },
    scales: {
      x: { range: (_, min, max) => [Math.max(Math.min(min, max - minSpanSeconds), max - historySeconds), max] },
      y: { range: (_, __, max) => [0, Math.max(max * 1.15, 2)] },
    },
    axes: [
      { ...axis, size: 24, space: 80, grid: { show: false }, values: timeLabels },
      { ...axis, size: 68, space: 28, incrs: kind && steps[kind], values: (_, values) => values.map(format) },
    ],
    series: [
      { label: "", value: (_, time, __, index) => (index === null ? "" : clock(time * 1000)) },
      ...lines.map(([label], i) => series(label, colours[i], format)),
    ],
  };
}

/**
 * Leaves out a label that the right edge would cut off.
 * @param {uPlot} plot
 * @param {number[]} times
 */
function timeLabels(plot, times) {
  const width = plot.bbox.width / uPlot.pxRatio;
  return times.map((time) => (width - plot.valToPos(time, "x") < 22 ? "" : clock(time * 1000)));
}

/**
 * The legend shows the value under the pointer, or else the latest one.
 * @param {string} label
 * @param {string} colour
 * @param {Chart["format"]} format
 * @returns {uPlot.Series}
 */
function series(label, colour, format) {
  return {
    label,
    stroke: colour,
    fill: `${colour}1c`,
    width: 1.75,
    points: { show: false, size: 4, fill: colour, filter: isolatedPoints },
    value: (plot, value, line, index) => format(index === null ? plot.data[line][plot.data[0].length - 1] : value),
  };
}

/**
 * Returns the indexes of the values that have no neighbour, and so are not part of any line.
 * @param {uPlot} plot
 * @param {number} line
 */
function isolatedPoints(plot, line) {
  const values = plot.data[line];
  /** @param {number} i */
  const known = (i) => typeof values[i] === "number";
  return [...values.keys()].filter((i) => known(i) && !known(i - 1) && !known(i + 1));
}

/** @param {HTMLElement} element */
function size(element) {
  return { width: element.clientWidth, height: element.clientHeight };
}

/** An element that keeps one plot for as long as it is in the document. */
class TimeChart extends HTMLElement {
  /** @type {Model | undefined} */
  #model;
  /** @type {uPlot | undefined} */
  #plot;
  #observer = new ResizeObserver(() => this.#plot?.setSize(size(this)));
  #redraw = () => this.#plot?.redraw();

  /** @param {Model} model */
  set model(model) {
    this.#model = model;
    this.#draw();
  }

  connectedCallback() {
    this.#observer.observe(this);
    darkScheme.addEventListener("change", this.#redraw);
    this.#draw();
  }

  disconnectedCallback() {
    this.#observer.disconnect();
    darkScheme.removeEventListener("change", this.#redraw);
    this.#plot?.destroy();
    this.#plot = undefined;
  }

  #draw() {
    if (!this.#model || !this.isConnected) return;
    if (this.#plot) this.#plot.setData(this.#model.data);
    else this.#plot = new uPlot(options(this, this.#model), this.#model.data, this);
  }
}

customElements.define("time-chart", TimeChart);

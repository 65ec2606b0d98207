// The shape of a run's data, as `view.rs` writes it, and small helpers that every part of the page uses. Times are microseconds.
/**
 * @typedef {{from: number, to: number, state: string, label: string, event: number}} Stretch
 * @typedef {{from: number, leader: number | null, epoch: number, in_sync: number[], event: number}} State
 * @typedef {{name: string, states: State[], log: number[], letters: Record<string, string>, lost: [number, number, number][], read: number[][]}} Partition
 * @typedef {{time: number, kind: string, label: string, event: number, partition: number | null}} Mark
 * @typedef {{step: number, acknowledged: number[], read: (number | null)[], median: (number | null)[], slowest: (number | null)[]}} Rates
 * @typedef {{index: number[], time: number[], node: number[], partition: number[], weight: string, cause: number[], what: string[]}} Events
 * @typedef {{name: string, changes: [number, number, number, string, number, string][]}} Queue
 * @typedef {{time: number, kind: string, node: number, partition: number | null, text: string, records: [string, number][],
 *   to?: [number, number | null], state?: string}} Step
 * @typedef {{workload: number[], steps: Step[], is_cut: boolean, anomaly: Step | null, groups: Record<string, string>,
 *   keys: Record<string, string>, decisions?: Record<string, string[]>, faults: Record<string, string>}} Script
 * @typedef {{name: string, end: number, focus: number[], nodes: string[], faults: Stretch[], lives: Record<string, Stretch[]>,
 *   partitions: Partition[], marks: Mark[], rates: Rates | null, queues?: Queue[], events: Events, stage: Script, opens_at: number | null}} Run
 */

/** Room for names on the left of everything that has the time on its horizontal axis. */
const LEFT = innerWidth < 640 ? 86 : 112;
document.documentElement.style.setProperty("--left", `${LEFT}px`);
const RIGHT = 14;

/**
 * An element with its attributes and children.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Record<string, string | number | boolean>} attributes
 * @param {(Node | string)[]} children
 */
function make(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (value !== false) element.setAttribute(name, value === true ? "" : String(value));
  }
  element.append(...children);
  return element;
}

/**
 * The same for drawings.
 * @param {string} tag
 * @param {Record<string, string | number>} attributes
 * @param {(Node | string)[]} children
 */
function draw(tag, attributes = {}, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, String(value));
  element.append(...children);
  return element;
}

/** @param {number} micros */
const seconds = (micros) => `${(micros / 1e6).toFixed(3)} s`;

/** @param {number} count @param {string} noun */
const counted = (count, noun) => `${count.toLocaleString("en")} ${noun}${count === 1 ? "" : "s"}`;

/**
 * The colour of a node: that of its number, wherever it leads, and of what was written while it led.
 * @param {string | undefined} name
 */
const colour = (name) => `b${Number(/\d+/.exec(name ?? "")?.[0] ?? 0) % 8}`;

/**
 * The place of the last number that is not above another, in numbers that never fall; -1: there is none.
 * @param {ArrayLike<number>} numbers
 * @param {number} most
 */
function lastUpTo(numbers, most) {
  let low = 0;
  let high = numbers.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (numbers[middle] <= most) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}

/** @param {string} text */
const capital = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/** @param {Node | string} label @param {() => void} act @param {Record<string, string | number | boolean>} attributes */
function button(label, act, attributes = {}) {
  const element = make("button", { type: "button", ...attributes }, label);
  element.addEventListener("click", act);
  return element;
}

/** @param {Run} run @param {number} node @param {number} time */
function lifeAt(run, node, time) {
  const { state, label, from } = run.lives[node]?.findLast(({ from }) => from <= time) ?? { state: "up", label: "up", from: 0 };
  // The simulator ends clients by a crash.
  const isOver = label === "crashed" && run.stage.workload[1] <= from && !/^(broker|controller)/.test(run.nodes[node]);
  return { state, label: isOver ? "stopped" : label.split(":")[0] };
}

/** On a page of the course, a click on it offers moves. @param {Run} run @param {number} node */
const nodeName = (run, node) => make("span", { class: "node" }, run.nodes[node] ?? "?");

/** Moves an element to its place from that of `source`, or else fades it in. @param {Element} element @param {Element | null | undefined} source @param {number} delay @param {number} duration */
function fly(element, source, delay, duration) {
  const [to, from] = [element, source ?? element].map((one) => one.getBoundingClientRect());
  const translate = `${from.left + (from.width - to.width) / 2 - to.left}px ${from.top + (from.height - to.height) / 2 - to.top}px`;
  element.animate([{ translate, opacity: 0 }, { translate, opacity: 1, offset: source ? 0.05 : 1 }, { translate: "0 0", opacity: 1 }], { delay, duration, fill: "backwards", easing: "ease-in-out" });
}

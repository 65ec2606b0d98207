// The controls with which a learner changes a run. `moves.rs` has the syntax of a move.

const FAULTS = { crash: "Crash", power_loss: "Power off", pause: "Pause", cut: "Cut off" };

/** Replaces the options, and keeps the choice if it is among them. @param {HTMLSelectElement} list @param {string[][]} options Values and labels. */
function offer(list, options) {
  const { value } = list;
  list.replaceChildren(...options.map(([value, label]) => make("option", { value }, label ?? value)));
  if (options.some(([other]) => other === value)) list.value = value;
}

/** Moves at the stage's moment, which only a server can run. @param {Game} game @param {Stage} stage */
function liveMoves(game, stage) {
  const [node, lasts] = ["Node", "Length of the fault"].map((label) => make("select", { "aria-label": label }));
  offer(lasts, ["1s", "3s", "6s", "12s"].map((length) => [length, `for ${length}`]));
  lasts.value = "3s";
  // Just after the step that is shown.
  const add = (/** @type {string} */ move, suffix = "", time = stage.moment.time) => game.change([...game.moves, `${move}@${time + 1 - stage.run.stage.workload[0]}us${suffix}`]);
  const faults = Object.entries(FAULTS).map(([kind, label]) => button(label, () => add(`${kind}:${node.value}`, `+${lasts.value}`)));
  const isUp = (/** @type {string} */ name) => lifeAt(stage.run, stage.run.nodes.indexOf(name), stage.moment.time).state === "up";
  const producer = () => (node.value.startsWith("producer ") ? [node.value] : stage.run.nodes).find((name) => name.startsWith("producer ") && isUp(name));
  const send = button("Send a record", () => add(`send:${producer()}`));
  const drop = button("Drop this message", () => {
    const { node, to, time } = stage.steps[stage.place];
    add(`drop:${stage.run.nodes[node]}>${stage.run.nodes[to?.[0] ?? node]}`, "", time);
  }, { title: "Step to a message, or click one. The connections between its two nodes break." });
  const update = () => {
    const isOver = stage.run.stage.workload[1] <= stage.moment.time + 1000;
    offer(node, stage.run.nodes.filter((name) => /^(broker|controller|producer|consumer|pipeline|worker|job) [\d.]+$/.test(name)).map((name) => [name]));
    const isAlone = !stage.run.nodes.some((name) => name !== node.value && /^(broker|controller) /.test(name));
    const impossible = [isAlone && FAULTS.cut, !/^(broker|controller) /.test(node.value) && FAULTS.power_loss];
    for (const one of faults) one.disabled = isOver || !isUp(node.value) || impossible.includes(one.textContent ?? "");
    send.disabled = isOver || !producer();
    drop.disabled = isOver || !stage.steps[stage.place]?.to;
  };
  stage.moment.follow(update);
  node.addEventListener("change", update);
  stage.scene.addEventListener("click", ({ target }) => {
    if (!(target instanceof Element && target.matches(".node"))) return;
    node.value = target.textContent ?? "";
    node.focus();
    update();
  });
  return make("div", {}, make("b", {}, "Now:"), node, ...faults, lasts, drop, send);
}

/** A move that is made or not. It replaces its `rivals`. @param {Game} game @param {string} move @param {string} label @param {string[]} rivals */
function checkbox(game, move, label, rivals = []) {
  const box = make("input", { type: "checkbox" });
  box.addEventListener("change", () => game.change([...game.moves.filter((other) => other !== move && !rivals.includes(other)), ...(box.checked ? [move] : [])]));
  game.listeners.push(() => (box.checked = game.moves.includes(move)));
  return make("label", {}, box, ` ${label}`);
}

/** @param {Game} game @param {string} label @param {string} prefix @param {(string | number)[]} values */
function setting(game, label, prefix, values) {
  const list = make("select", { "aria-label": label });
  offer(list, [["", "unchanged"], ...values.map((value) => [prefix + value, String(value)])]);
  list.addEventListener("change", () => game.change([...game.moves.filter((move) => !move.startsWith(prefix)), list.value].filter(Boolean)));
  game.listeners.push(() => (list.value = game.moves.findLast((move) => move.startsWith(prefix)) ?? ""));
  return make("label", {}, `${label} `, list);
}

/** @param {Game} game @param {Stage} stage */
function moveControls(game, stage) {
  const { recorded, fixes, faults, settings, seeds } = game.rules;
  const names = fixes.map((_, place) => `fix:${place}`);
  const overriding = (/** @type {string} */ fix) =>
    settings.flatMap(([, key, values]) => (fix.includes(key.split(".").at(-1) ?? key) ? values.map((value) => `set:${key}=${value}`) : []));
  const switches = make("div", {}, ...fixes.map((label, place) => make("b", {}, checkbox(game, names[place], label, [...names, ...overriding(label)]))));
  if (recorded) {
    const rivals = recorded.depth === 1 ? recorded.offers.map(([move]) => move) : [];
    return [switches, make("div", {}, ...recorded.offers.map(([move, label]) => checkbox(game, move, label, rivals)))];
  }
  if (faults !== null) return [liveMoves(game, stage), switches];
  switches.append(checkbox(game, "calm", "Leave out the scenario's faults"));
  const lists = settings.map(([label, key, values]) => setting(game, label, `set:${key}=`, values));
  if (seeds.length > 0) lists.push(setting(game, "seed", "seed:", seeds));
  return [liveMoves(game, stage), switches, make("details", {}, make("summary", {}, "Settings, for the whole run"), make("div", {}, ...lists))];
}

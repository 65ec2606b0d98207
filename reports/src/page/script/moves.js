// The controls with which a learner changes a run. `moves.rs` has the syntax of a move.

const FAULTS = { crash: "Crash", power_loss: "Power off", pause: "Pause", cut: "Cut off" };

/** Replaces the options, and keeps the choice if it is among them. @param {HTMLSelectElement} list @param {string[][]} options Values and labels. */
function offer(list, options) {
  const { value } = list;
  list.replaceChildren(...options.map(([value, label]) => make("option", { value }, label ?? value)));
  if (options.some(([other]) => other === value)) list.value = value;
}

/** A control that is disabled passes its focus on. @param {HTMLButtonElement} control @param {boolean} isDisabled @param {HTMLElement} next */
function setDisabled(control, isDisabled, next) {
  if (isDisabled && document.activeElement === control) next.focus();
  control.disabled = isDisabled;
}

/** A click on a node opens its moves beside it. @param {Stage} stage @param {(name: string) => [string, () => void][]} movesOf */
function nodeMenu(stage, movesOf) {
  const menu = make("div", { class: "menu", popover: "auto" });
  stage.scene.addEventListener("click", ({ target }) => {
    if (!(target instanceof Element && target.matches(".node"))) return;
    const [name, { left, bottom }] = [target.textContent ?? "", target.getBoundingClientRect()];
    const controls = movesOf(name).map(([label, act]) => button(label, act));
    menu.replaceChildren(make("b", {}, name), ...(controls.length > 0 ? controls : ["No move is possible here."]));
    Object.assign(menu.style, { left: `${left + scrollX}px`, top: `${bottom + scrollY}px` });
    menu.showPopover();
    controls[0]?.focus();
  });
  menu.addEventListener("click", () => menu.hidePopover());
  return menu;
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
  const additions = [button("Add a consumer", () => add("add:consumer")), button("Add a partition", () => game.change([...game.moves, "add:partition"]))];
  const update = () => {
    const isOver = stage.run.stage.workload[1] <= stage.moment.time + 1000;
    offer(node, stage.run.nodes.filter((name) => /^(broker|controller|producer|consumer|pipeline|worker|job) [\d.]+$/.test(name)).map((name) => [name]));
    const isAlone = !stage.run.nodes.some((name) => name !== node.value && /^(broker|controller) /.test(name));
    const impossible = [isAlone && FAULTS.cut, !/^(broker|controller) /.test(node.value) && FAULTS.power_loss];
    for (const one of faults) setDisabled(one, isOver || !isUp(node.value) || impossible.includes(one.textContent ?? ""), node);
    setDisabled(send, isOver || !producer(), node);
    setDisabled(drop, isOver || !stage.steps[stage.place]?.to, node);
    setDisabled(additions[0], isOver || !stage.run.nodes.some((name) => name.startsWith("consumer ")), node);
  };
  stage.moment.follow(update);
  node.addEventListener("change", update);
  const menu = nodeMenu(stage, (name) => {
    node.value = name;
    update();
    const possible = [...faults, ...(name.startsWith("producer ") ? [send] : [])].filter((one) => !one.disabled && node.value === name);
    return possible.map((one) => [one.textContent ?? "", () => one.click()]);
  });
  return make("div", {}, make("b", {}, "Now:"), node, ...faults, lasts, drop, send, ...(game.rules.faults === null ? additions : []), menu);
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
    const boxes = recorded.offers.map(([move, label]) => checkbox(game, move, label, rivals));
    const menu = nodeMenu(stage, (name) =>
      recorded.offers.flatMap(([move, label], place) => (move.split(/[:>@]/)[1] === name && !game.moves.includes(move) ? [[label, () => boxes[place].click()]] : [])),
    );
    return [switches, make("div", {}, ...boxes, menu)];
  }
  if (faults !== null) return [liveMoves(game, stage), switches];
  switches.append(checkbox(game, "calm", "Leave out the scenario's faults"));
  const lists = settings.map(([label, key, values]) => setting(game, label, `set:${key}=`, values));
  if (seeds.length > 0) lists.push(setting(game, "seed", "seed:", seeds));
  return [liveMoves(game, stage), switches, make("details", {}, make("summary", {}, "Settings, for the whole run"), make("div", {}, ...lists))];
}

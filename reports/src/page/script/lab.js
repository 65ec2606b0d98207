// The page of a failed lab: the stage alone, opened at the failure.

{
  /** @type {Run} */
  const run = JSON.parse(document.getElementById("data")?.textContent ?? "{}");
  new Stage(/** @type {HTMLElement} */ (document.querySelector(".stage")), run, new Moment(), false).open();
}

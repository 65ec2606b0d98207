import js from "@eslint/js";
import globals from "globals";

// The page's scripts are one program in one scope: what one file declares, the others use.
const shared = ["Trace", "Player", "Moment", "Timeline", "Logs", "Charts", "showQueues", "scaleOf", "EventList", "LEFT", "RIGHT", "make", "draw", "seconds", "counted", "colour", "lastUpTo", "batchAt", "openSince", "transactionOf",
  "Stage", "capital", "button", "lifeAt", "nodeName", "lane", "clientLanes", "drawFlight", "sequence", "moveControls",
  "fly", "moveRecords", "clientsAfter", "Picture", "unpack", "startWalk", "setDisabled"];

export default [
  js.configs.recommended,
  {
    files: ["src/page/script/*.js"],
    languageOptions: { sourceType: "script", globals: { ...globals.browser, ...Object.fromEntries(shared.map((name) => [name, "readonly"])) } },
    rules: { "no-redeclare": ["error", { builtinGlobals: false }], "no-unused-vars": ["error", { vars: "local" }] },
  },
  { files: ["tests/browser/*.js"], languageOptions: { globals: { ...globals.node, ...globals.browser } } },
];

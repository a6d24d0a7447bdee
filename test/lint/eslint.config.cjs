const js = require("@eslint/js");
const globals = require("globals");

module.exports = [
  js.configs.recommended,
  {
    files: ["**/*.mjs"],
    languageOptions: { globals: globals.nodeBuiltin },
  },
  {
    files: ["**/*.js"],
    languageOptions: {
      sourceType: "script",
      globals: { ...globals.browser, htmx: "readonly", Idiomorph: "readonly" },
    },
  },
  {
    files: ["test/ui/**"],
    languageOptions: { globals: { axe: "readonly", uitest: "readonly" } },
  },
];

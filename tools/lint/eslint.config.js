import { createRequire } from "node:module";

const require = createRequire(new URL("../../build/eslint/", import.meta.url)); // where `./dev deps eslint` installs the packages
const js = require("@eslint/js");
const globals = require("globals");

export default [
  js.configs.recommended,
  {
    languageOptions: { globals: { ...globals.browser, ...globals.node } },
    rules: { "eqeqeq": "error", "no-var": "error", "prefer-const": "error", "no-dupe-class-members": "off" },
  },
];

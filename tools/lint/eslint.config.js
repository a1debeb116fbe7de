import { createRequire } from "node:module";

const load = createRequire(new URL("../../build/eslint/", import.meta.url)); // where `./dev deps eslint` installs the packages
const js = load("@eslint/js");
const globals = load("globals");

export default [
  js.configs.recommended,
  {
    languageOptions: { globals: { ...globals.browser, ...globals.node } },
    rules: { "eqeqeq": "error", "no-var": "error", "prefer-const": "error", "no-dupe-class-members": "off" },
  },
];

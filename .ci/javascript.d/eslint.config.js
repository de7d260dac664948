// Paths are relative to the repository, from which .ci/javascript runs ESLint.
"use strict";

const js = require("@eslint/js");
const globals = require("globals");

const PAGES = ["http/src/console/page/*.js", "broker/src/testing/history/page/*.js"];
const MARKUP = ["innerHTML", "outerHTML", "insertAdjacentHTML", "setHTMLUnsafe", "srcdoc"];

module.exports = [
  { ignores: ["**/target/"] },
  // Files that are older than these checks. Only shorten the list.
  { ignores: ["tests/clients/kafkajs_basic.js", "tests/ecosystem/serializers.js"] },
  js.configs.recommended,
  {
    rules: {
      curly: "error",
      eqeqeq: "error",
      "max-len": ["error", { code: 100 }],
      "no-eval": "error",
      "no-implied-eval": "error",
      "no-var": "error",
      "prefer-const": ["error", { destructuring: "all" }],
    },
  },
  { ignores: PAGES, languageOptions: { globals: globals.node } },
  { files: ["**/*.js"], ignores: PAGES, languageOptions: { sourceType: "commonjs" } },
  {
    files: PAGES,
    languageOptions: { globals: globals.browser },
    rules: {
      "no-restricted-properties": [
        "error",
        ...MARKUP.map((property) => ({ property, message: "Build the DOM with dom.js." })),
      ],
    },
  },
];

// ESLint's recommended rules and a few more, for the console's script. scripts/lint runs it.
const { realpathSync } = require('node:fs');
const { createRequire } = require('node:module');

// The list of recommended rules is a package of its own, but each rule also says whether it is one.
const { builtinRules } = createRequire(realpathSync(process.argv[1]))('eslint/use-at-your-own-risk');
const recommended = [...builtinRules].filter(([, rule]) => rule.meta.docs.recommended);

module.exports = [
  {
    files: ['**/*.js'],
    languageOptions: { sourceType: 'script', parserOptions: { ecmaFeatures: { impliedStrict: true } } },
    rules: {
      ...Object.fromEntries(recommended.map(([name]) => [name, 'error'])),
      // The files share one scope, so it takes the type checker to know which names exist.
      'no-undef': 'off',
      'no-unused-vars': ['error', { vars: 'local' }],
      eqeqeq: ['error', 'always', { null: 'ignore' }],
      'max-lines': ['error', 600],
      'max-lines-per-function': ['error', 120],
      'no-eval': 'error',
      'no-var': 'error',
      'prefer-const': ['error', { destructuring: 'all' }],
    },
  },
];

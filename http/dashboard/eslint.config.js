// typescript-eslint needs the API of TypeScript 6, so package.json installs that version as "typescript". The tsc that
// checks types is TypeScript 7, installed as "@typescript/native".
import js from '@eslint/js';
import { defineConfig } from 'eslint/config';
import tseslint from 'typescript-eslint';

export default defineConfig(
  { ignores: ['build/', 'dist/'] },
  js.configs.recommended,
  tseslint.configs.recommended,
);

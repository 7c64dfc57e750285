import { defineConfig } from 'vite';
import { manual } from './manual.ts';

export default defineConfig({
  base: './', // another web server may have put it below a path of its own
  plugins: [manual('../..')],
  build: {
    target: 'es2022',
    // One script and one style sheet: nothing to preload, nothing inline that
    // the content security policy would have to allow.
    modulePreload: false,
    assetsInlineLimit: 0,
    reportCompressedSize: false,
  },
});

import { render } from 'preact';
import { App } from './app';
import 'uplot/dist/uPlot.min.css';
import './styles/base.css';
import './styles/controls.css';
import './styles/pages.css';
import './styles/history.css';

render(<App />, document.getElementById('app')!);

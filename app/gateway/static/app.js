// The pages work without this script. It keeps them current, and draws curves that can be magnified.
'use strict';

const css = name => getComputedStyle(document.documentElement).getPropertyValue(name).trim();
const colours = ['--accent', '--second', '--third', '--bad', '--good', '--warn', '--soft', '--text'];

let plots = []; // {node, chart, height, name, labels, curves}
let marks = [];
let zoom; // the range of steps that the reader has chosen, if any

// The loss differs from step to step, so its mean over the last steps is drawn over it. The slider
// sets the weight of earlier steps.
const smoothed = 'loss';
const readWeight = () => +(localStorage.getItem('smoothing') ?? .8);

// smooth returns the exponential moving average, without a bias towards zero at the start (Kingma
// and Ba, "Adam", section 3).
function smooth(values, weight) {
  let sum = 0, share = 1;
  return values.map(v => {
    if (v == null) return null;
    sum = weight * sum + (1 - weight) * v;
    share *= weight;
    return sum / (1 - share);
  });
}

// On a logarithmic scale, an ordinary mean would draw one spike as a long slope.
function smoothLogarithms(values, weight) {
  const logarithms = values.map(v => v == null ? null : Math.log(v));
  return smooth(logarithms, weight).map(v => v == null ? null : Math.exp(v));
}

// The browser remembers the scale for each name of a curve. Until then, the server chooses it.
function isLogarithmic(name) {
  const chosen = localStorage.getItem(`log ${name}`);
  if (chosen != null) return chosen === 'true';
  return [...document.querySelectorAll('figure[data-log]')].some(f => f.dataset.curve === name);
}

// shareSteps gives all pictures the same range of steps, so that their events line up.
function shareSteps() {
  const ends = plots.flatMap(({curves: [steps]}) => steps.length ? [steps[0], steps.at(-1)] : []);
  const range = zoom ?? {min: Math.min(...ends), max: Math.max(...ends)};
  if (range.min < range.max) plots.forEach(p => p.chart.setScale('x', {...range}));
}

// arrange returns the data of a picture: the steps, the values of each curve, and their means.
function arrange(name, [steps, ...values]) {
  const weight = readWeight();
  if (isLogarithmic(name)) values = values.map(curve => curve.map(v => v > 0 ? v : null));
  const average = isLogarithmic(name) ? smoothLogarithms : smooth;
  return name === smoothed ? [steps, ...values, ...values.map(v => average(v, weight))] : [steps, ...values];
}

function addSlider(caption) {
  if (caption.querySelector('.smoothing')) return;
  const label = document.createElement('label');
  label.className = 'smoothing small soft';
  const slider = Object.assign(document.createElement('input'), {type: 'range', min: 0, max: .99, step: .01});
  slider.value = readWeight();
  slider.addEventListener('input', () => {
    localStorage.setItem('smoothing', slider.value);
    for (const p of plots) if (p.name === smoothed) p.chart.setData(arrange(p.name, p.curves), false);
    shareSteps();
  });
  label.append('smoothing', slider);
  caption.append(label);
}

function addScaleSwitch(caption, name) {
  if (caption.querySelector('.scale')) return;
  const label = Object.assign(document.createElement('label'), {className: 'scale small soft', title: 'Logarithmic scale, without values of 0 or less'});
  const box = Object.assign(document.createElement('input'), {type: 'checkbox', checked: isLogarithmic(name)});
  box.addEventListener('change', () => {
    localStorage.setItem(`log ${name}`, box.checked);
    redrawPlots();
  });
  label.append(box, 'log');
  caption.append(label);
}

function formatTick(v) {
  if (v == null) return ''; // a line of a logarithmic scale without a label
  return v && Math.abs(v) < 1e-4 ? (+v.toPrecision(2)).toExponential() : v.toLocaleString('en', {maximumSignificantDigits: 4});
}

// drawPlots brings the pictures up to the curves in the page. Curves of one name share a picture,
// and uPlot wants one list of steps for all of them.
function drawPlots() {
  const source = document.getElementById('curves');
  if (!source || !window.uPlot) return;
  const data = JSON.parse(source.textContent), before = plots;
  marks = data.marks ?? [];
  plots = [...document.querySelectorAll('figure[data-curve]')].flatMap(figure => {
    const name = figure.dataset.curve, node = figure.querySelector('.plot');
    const own = (data.curves ?? []).filter(c => c.name === name);
    if (!own.length) return [];
    const p = before.find(p => p.node === node) ?? {node, name};
    const fits = p.labels?.length === own.length;
    Object.assign(p, {labels: own.map(c => c.label), curves: uPlot.join(own.map(c => [c.steps, c.values]))});
    if (fits) p.chart.setData(arrange(name, p.curves), false);
    else drawChart(p);
    return [p];
  });
  before.filter(p => !plots.includes(p)).forEach(p => p.chart.destroy());
  fitPlots();
  shareSteps();
}

// redrawPlots applies other colours or scales.
function redrawPlots() {
  plots.forEach(drawChart);
  shareSteps();
}

function fitPlots() {
  for (const p of plots) if (p.chart.width !== p.node.clientWidth) p.chart.setSize({width: p.node.clientWidth, height: p.height});
}

function drawChart(p) {
  const {node, name} = p, figure = node.closest('figure');
  const hasFewPoints = (u, i) => u.data[i].filter(v => v != null).length <= 30;
  const series = p.labels.map((_, i) => ({stroke: css(colours[i]), width: 1.8, spanGaps: true, points: {show: hasFewPoints}}));
  if (name === smoothed) {
    series.push(...series.map(s => ({...s, width: 2.2, points: {show: false}})));
    series.slice(0, p.labels.length).forEach(s => Object.assign(s, {width: 1.2, alpha: .35}));
    addSlider(figure.querySelector('figcaption'));
  }
  addScaleSwitch(figure.querySelector('figcaption'), name);
  p.chart?.destroy();
  const reading = figure.querySelector('.reading'), values = Object.assign(document.createElement('div'), {className: 'values'});
  reading.textContent = '';
  node.replaceChildren(values);
  node.classList.add('drawn');
  const axis = {stroke: css('--soft'), grid: {stroke: css('--faint'), width: 1}, ticks: {show: false}, font: '11px system-ui, sans-serif'};
  p.height = figure.classList.contains('wide') ? 240 : 190;
  p.chart = new uPlot({
    width: node.clientWidth, height: p.height, scales: {x: {time: false, range: (_, min, max) => min < max ? [min, max] : [min - 1, max + 1]}, y: {distr: isLogarithmic(name) ? 3 : 1}}, legend: {show: false}, padding: [8, 18, 0, 0],
    cursor: {sync: {key: 'steps'}, points: {size: 6}}, series: [{}, ...series],
    axes: [{...axis, grid: {show: false}, size: 26}, {...axis, size: 52, values: (_, ticks) => ticks.map(formatTick)}],
    hooks: {draw: [u => drawMarks(u, marks)], setCursor: [u => showCursor(u, p.labels, reading, values)], setSelect: [rememberZoom]},
  }, arrange(name, p.curves), node);
  p.chart.over.addEventListener('dblclick', () => { zoom = undefined; shareSteps(); });
}

function rememberZoom(u) {
  const {left, width} = u.select;
  if (width > 0) zoom = {min: u.posToVal(left, 'x'), max: u.posToVal(left + width, 'x')};
}

// showCursor shows the step under the mouse, and the values there. Where curves have labels, each
// value gets a line that names its job.
function showCursor(u, labels, reading, values) {
  const i = u.cursor.idx, steps = u.data[0], nameStep = at => `step ${steps[at].toLocaleString('en')}`;
  const points = steps[i] == null ? [] : labels.map((label, c) => ({label, c, at: findNearest(steps, u.data[c + 1], i)})).filter(p => p.at != null);
  const format = p => +u.data[p.c + 1][p.at].toPrecision(5);
  if (!labels[0]) {
    reading.textContent = points.map(p => `${nameStep(p.at)}: ${format(p)}`).join();
    return;
  }
  reading.textContent = points.length ? nameStep(i) : '';
  values.classList.toggle('left-side', u.cursor.left > u.over.clientWidth / 2);
  values.replaceChildren(...points.map(p => {
    const line = document.createElement('div'), key = Object.assign(document.createElement('span'), {className: 'key'});
    key.style.background = css(colours[p.c]);
    line.append(key, `${p.label}: ${format(p)}${p.at === i ? '' : ` at ${nameStep(p.at)}`}`);
    return line;
  }));
}

// findNearest returns the index of a curve's point that is closest to the index i, or undefined if
// the curve does not reach that far. Each job's curve is thinned to its own steps.
function findNearest(steps, curve, i) {
  const before = curve.findLastIndex((v, at) => at <= i && v != null), after = curve.findIndex((v, at) => at >= i && v != null);
  if (before < 0 || after < 0) return undefined;
  return steps[i] - steps[before] <= steps[after] - steps[i] ? before : after;
}

// A generation of the gang is a dotted line, one after a fault a red line.
function drawMarks(u, marks) {
  const c = u.ctx, {left, top, width, height} = u.bbox;
  c.save();
  for (const m of marks) {
    const x = Math.round(u.valToPos(m.step, 'x', true)) + .5;
    if (x < left || x > left + width) continue;
    c.beginPath();
    c.strokeStyle = css(m.fault ? '--bad' : '--soft');
    c.globalAlpha = .55;
    c.setLineDash(m.fault ? [] : [3, 4]);
    c.moveTo(x, top);
    c.lineTo(x, top + height);
    c.stroke();
  }
  c.restore();
}

function addPoint(point) {
  for (const p of plots) {
    const [steps, values] = p.curves;
    if (!(p.name in point) || steps.length && steps[steps.length - 1] >= point.step) continue;
    p.curves = [[...steps, point.step], [...values, point[p.name]]];
    p.chart.setData(arrange(p.name, p.curves), false);
  }
  shareSteps();
}

// update changes an element into its new version. Elements stay in place, so they keep the focus,
// and a click that has begun still arrives. What the reader has ticked, typed or opened stays too,
// as do the pictures that this script has drawn.
function update(element, next) {
  const isReaders = (name, node) => name === 'open' || name === 'checked' || name === 'value' && node.matches('input[type=search], input[type=date], input:not([type])');
  Idiomorph.morph(element, next, {callbacks: {
    beforeAttributeUpdated: (name, node) => !isReaders(name, node),
    beforeNodeMorphed: node => !(node.matches?.('figure') && node.querySelector('.drawn')),
  }});
}

const parse = html => new DOMParser().parseFromString(html, 'text/html');

function replacePart(html) {
  const part = parse(html).body.firstElementChild;
  const old = part && document.getElementById(part.id);
  if (old) update(old, part);
}

// The server's answer to these says what to do: sign in again, or look for a job that is gone.
const finalStatuses = [401, 403, 404];

async function reloadPage() {
  clearTimeout(retry);
  const answer = await fetch(location.href, {headers: {Accept: 'text/html'}}).catch(() => null);
  if (finalStatuses.includes(answer?.status)) return location.reload();
  const main = parse(answer?.ok ? await answer.text().catch(() => '') : '').querySelector('main');
  if (!main) return reloadLater();
  const old = document.querySelector('main');
  // Workers store their last lines just after their job has ended.
  if (old.dataset.live && !main.dataset.live) retry = setTimeout(reloadPage, 3000);
  document.body.classList.remove('lost');
  update(old, main);
  drawPlots();
  follow();
}

// A browser connects again after a broken connection, but gives up after an answer such as the 502
// of a proxy whose server restarts.
let retry;
function reloadLater() {
  document.body.classList.add('lost');
  clearTimeout(retry);
  if (!document.hidden) retry = setTimeout(reloadPage, 3000);
}

// A page has one stream, and none while nobody sees it: browsers open six connections to a host.
let stream;
function follow() {
  stream?.close();
  stream = undefined;
  const path = document.querySelector('main').dataset.live;
  if (!path || document.hidden) return;
  stream = new EventSource(path);
  stream.addEventListener('open', () => document.body.classList.remove('lost'));
  stream.addEventListener('error', e => e.target.readyState === EventSource.CLOSED ? reloadLater() : document.body.classList.add('lost'));
  stream.addEventListener('part', e => replacePart(JSON.parse(e.data)));
  stream.addEventListener('point', e => addPoint(JSON.parse(e.data)));
  stream.addEventListener('reload', () => { stream.close(); reloadPage(); });
}

// Other pages stay as they are, such as the sign-in form while its reader fetches a token.
const mayReload = document.querySelector('main[data-live], #curves, #list, form[action="/usage"]') != null;
document.addEventListener('visibilitychange', () => document.hidden ? follow() : mayReload && reloadPage());
document.addEventListener('submit', e => {
  const question = e.target.dataset.confirm;
  if (question && !confirm(question)) e.preventDefault();
});
addEventListener('resize', fitPlots);
matchMedia('(prefers-color-scheme: dark)').addEventListener('change', redrawPlots);
drawPlots();
follow();

// One cause is shown once, with advice that needs no SQL.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { adviceOf, subjectsOf, withoutSql } from '../src/advice';
import { briefEvents, mainCauses } from '../src/causes';
import { eventText } from '../src/event-words';
import type { Check, FedEvent, Session } from '../src/types';

const session = (status: string, reasons: Record<string, string | null>, reason: string | null = null) =>
  ({ status, reason, participants: Object.entries(reasons).map(([host_id, why]) => ({ host_id, reason: why, status: why ? 'dropped' : 'training' })) }) as Session;

const check = (name: string, detail: string, hint: string): Check => ({ check: name, ok: false, detail, hint });

test('shared causes go to the top, and after a failure single ones too', () => {
  const reasons = { a: 'no disk', b: 'no memory', c: 'no memory', d: null };
  const shared = { text: 'no memory', islands: ['b', 'c'] };
  assert.deepEqual(mainCauses(session('training', reasons)), [shared]);
  assert.deepEqual(mainCauses(session('failed', reasons)), [shared, { text: 'no disk', islands: ['a'] }]);
});

test('a cause that only the session’s reason quotes is not lost', () => {
  const text = 'exit 1; KeyError: age (row 2)';
  const reason_details = [{ code: 'dropped_out', text: '', subjects: ['a', 'b'], causes: { a: text, b: text } }];
  const failed = { ...session('failed', { a: null, b: null }), reason_details };
  assert.deepEqual(mainCauses(failed), [{ text, islands: ['a', 'b'] }]);
});

test('events of one cause and time become one line, which keeps a reason that the top lacks', () => {
  const event = (second: number, kind: string, detail: FedEvent['detail']): FedEvent =>
    ({ id: 0, at: new Date(1000 * second).toISOString(), actor: '', kind, detail });
  const dropped = (second: number, host_id: string, reason: string) =>
    event(second, 'participant_dropped', { host_id, reason });
  const events = [
    event(9, 'session_failed', { reason: 'no memory' }),
    dropped(8.5, 'b', 'no memory'), dropped(8.1, 'a', 'no memory'), dropped(7, 'c', 'late'), dropped(2, 'd', 'late'),
    event(1, 'step_failed', { message: 'full' }), event(0, 'step_failed', { message: 'full' }),
  ];
  const lines = briefEvents(events, session('failed', { a: 'no memory', b: 'no memory' }));
  assert.deepEqual(lines.map((line) => eventText(line)), [
    'Session failed', 'a and b dropped out', 'c dropped out: late', 'd dropped out: late',
    'The coordinator could not advance the session: full',
  ]);
  assert.equal(lines.at(-1)!.times, 2);
});

test('advice names a button, and keeps SQL only where nothing else helps', () => {
  assert.match(adviceOf(check('waiting sessions', '', "SELECT federated_resume_session('1');")).action, /press “Resume”/);
  const [sql, action] = ['DROP INDEX broken;', 'Ask the database administrator to fix this.'];
  assert.deepEqual(adviceOf(check('indexes', 'x', sql)), { detail: 'x', action, sql });
  assert.deepEqual(adviceOf(check('outage', 'x', 'Check the network.')), { detail: 'x', action: 'Check the network.' });
  assert.equal(withoutSql('Use federated_suspend_island(host_id, reason).'), 'Use a button on the Islands page.');
});

test('no advice keeps a route, whether or not a button replaces it', () => {
  const route = (rest: string) => withoutSql(`Use ${rest.replace(' ', ' /api/v1/federated/')}.`);
  assert.equal(route("POST rpc/share_workload (1, 'bob')"), 'Use the panel “Access” on the workload’s page.');
  assert.equal(route('GET versions?workload_id=eq.1&published_at=not.is.null'), 'Use the panel “Model versions” on the workload’s page.');
  assert.equal(route('POST rpc/delete_workload {"workload_id": 1}'), 'Use “delete_workload” (see “HTTP API” in the manual).');
});

test('a dismissed check returns for another Island, but not for another figure', () => {
  const subjects = (detail: string) => subjectsOf(check('any', detail, ''));
  assert.deepEqual(subjects('data: 91 MB of 9 GB free'), subjects('data: 90 MB of 9 GB free'));
  assert.notDeepEqual(subjects('1 unresponsive: site-1'), subjects('1 unresponsive: site-2'));
});

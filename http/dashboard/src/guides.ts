// The manual's guide for each page of the dashboard. The build puts the manual beside the dashboard.
import { SITE, type Route } from './route';

const GUIDES: Record<Route['page'], string> = {
  sessions: 'sql.html#the-dashboard',
  compare: 'sql.html#the-dashboard',
  versions: 'reference/models.html#history',
  session: 'sessions.html',
  start: 'sessions.html',
  workloads: 'tasks.html',
  workload: 'reference/models.html',
  version: 'use.html',
  islands: 'reference/trainer-interface.html',
  credits: 'reference/credits.html',
  unknown: 'README.html',
};

export const guidePath = ({ page }: Route): string => `${SITE}/training/manual/${GUIDES[page]}`;

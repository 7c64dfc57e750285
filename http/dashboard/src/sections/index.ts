// The sections below the first screen of a session's page, in their order. One that has nothing to show
// returns null. New ones are a file here and a line below.
import type { ComponentType } from 'preact';
import { ConfigList } from './config';
import { Contributions } from './contribution';
import { Credits } from './credits';
import { Details } from './details';
import { Events } from './events';
import { Lineage } from './lineage';
import { SessionPerformance } from './performance';
import { Privacy } from './privacy';
import { SecureAggregation } from './secure-aggregation';
import type { SectionProps } from './section';
import { Versions } from './versions';

export const MAIN_SECTIONS: ComponentType<SectionProps>[] = [SessionPerformance, Versions, SecureAggregation, Privacy, Credits, Contributions, Lineage, ConfigList];
export const SIDE_SECTIONS: ComponentType<SectionProps>[] = [Details, Events];

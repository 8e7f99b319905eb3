import { createContext, use } from 'react';
import type { Response } from './api.js';

export type Session = Response<'GET /session'>;

export const SessionContext = createContext<Session | null>(null);

export const useSession = (): Session => use(SessionContext)!;

/** Whether to offer actions. The server checks each request regardless. */
export const useCanChange = (): boolean => !useSession().readOnly;

import { useEffect, useState, type ReactNode } from 'react';
import { Icon } from './icon.js';

const VISIBLE_MS = 6_000;
let show: (toast: { text: string }) => void = () => {};

/** Confirms a finished action. The text outlives the dialog and the page that caused it. */
export const toast = (text: string): void => show({ text });

export function Toasts(): ReactNode {
  const [current, setCurrent] = useState<{ text: string } | null>(null);
  useEffect(() => {
    show = setCurrent;
    const timer = setTimeout(() => setCurrent(null), VISIBLE_MS);
    return () => clearTimeout(timer);
  }, [current]);
  return (
    <div role="status">
      {current && (
        <div className="toast" data-tone="good">
          <Icon name="good" size={20} />
          {current.text}
        </div>
      )}
    </div>
  );
}

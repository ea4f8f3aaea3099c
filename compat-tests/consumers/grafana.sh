#!/usr/bin/env bash
# grafana.sh: the dashboard has what Grafana's makers say that dashboards have (grafana-foundation-sdk), and nothing else.
. "$(dirname "$0")/../../scripts/strict.sh"
cd "$(dirname "$0")/../.."
node=$(node --print 'parseInt(process.versions.node)' 2>/dev/null) || node=0
[ "$node" -ge 26 ] || exec scripts/cannot-run.sh "the dashboard's schema" "it needs Node.js 26 or later, with npm"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cat - packaging/grafana/daos.json > "$work/dashboard.ts" <<'END'
import type { Dashboard, Panel } from '@grafana/grafana-foundation-sdk/dashboard';
import type { Options as Gauge } from '@grafana/grafana-foundation-sdk/gauge';
import type { Dataquery as Query } from '@grafana/grafana-foundation-sdk/prometheus';
import type { Options as Stat } from '@grafana/grafana-foundation-sdk/stat';
import type { Options as TimeSeries } from '@grafana/grafana-foundation-sdk/timeseries';

// As JSON has them: enumerations by their values, no functions.
type Plain<T> = T extends string ? `${T}` : T extends number ? number : T extends boolean ? T : T extends (infer E)[] ? Plain<E>[]
  : T extends object ? { [K in keyof T as T[K] extends Function ? never : K]: Plain<T[K]> } : T;
type Of<Type, Options> = Omit<Panel, 'type' | 'options' | 'targets'> & { type: Type; options: Partial<Options>; targets: Query[] };
type Panels = (Of<'stat', Stat> | Of<'gauge', Gauge> | Of<'timeseries', TimeSeries>)[];

export const dashboard: Plain<Omit<Dashboard, 'panels'> & { panels: Panels }> =
END
cd "$work"
npm install --silent --no-audit --no-fund @grafana/grafana-foundation-sdk@0.0.21 typescript@7
npx tsc --noEmit --strict --skipLibCheck --target esnext --module nodenext dashboard.ts
echo "grafana.sh: the dashboard is as it should be"

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// The jobs of the order table. nodeservice/service.js has them too.
const maskJob, sumJob = "mask", "sum"

// readmeScript is the mask of the README.
const readmeScript = `export default function (msg, ctx) {
  const order = msg.json();
  if (order.total < 0) return ctx.reject("negative total");
  return { json: { ...order, card: "***" } };
}
`

const sumScript = `export default function (msg) {
  const order = msg.json();
  let total = 0;
  for (const item of order.items) total += item.qty * item.price;
  return { json: { ...order, total } };
}
`

// An orderHost is the server that a row of the order table runs on.
type orderHost int

const (
	onTrellis     orderHost = iota
	onBaseline              // an earlier release
	onCompiled              // trellis with the reference transforms
	withProcess             // trellis, and the reference go_mask in a plugin process
	besideService           // nats-server, and the Node.js service
)

// An orderRow is one way to do a job on orders.
type orderRow struct {
	job, runtime string
	host         orderHost
	transform    place // nil if the host implies it
}

func (r orderRow) name() string { return "orders, " + r.job + ": " + r.runtime }

// orderRows returns the rows that were asked for. The first one of each job is the reference for the others.
func (o options) orderRows() []orderRow {
	const rule = `rules: [ { payload: 'json.without("card")' } ]`
	rows := []orderRow{
		{maskJob, "Node.js service", besideService, nil},
		{maskJob, "script on the baseline", onBaseline, byScript("readme.ts", readmeScript)},
		{maskJob, "script", onTrellis, byScript("readme.ts", readmeScript)},
		{maskJob, "rule", onTrellis, byDriver("rule", rule)},
		{maskJob, "module in C", onTrellis, scanningGuest},
		{maskJob, "module in Go", onTrellis, indexingGuest},
		{maskJob, "compiled in", onCompiled, byDriver("go_mask", "")},
		{maskJob, "process", withProcess, nil},
		{sumJob, "Node.js service", besideService, nil},
		{sumJob, "script on the baseline", onBaseline, byScript("sum.ts", sumScript)},
		{sumJob, "script", onTrellis, byScript("sum.ts", sumScript)},
	}
	return slices.DeleteFunc(rows, func(r orderRow) bool {
		return r.host == onBaseline && o.baseline == "" || !o.selects(target{name: r.name()})
	})
}

// An orderLoad is a column of the order table.
type orderLoad struct {
	name  string
	items int // in each order
	burst int // orders that are sent before their results are read
}

var orderLoads = []orderLoad{
	{"flood, 188 B", 2, 1024}, {"flood, 4 KB", 50, 64}, {"flood, 65 KB", 800, 4},
	{"single, 188 B", 2, 1}, {"single, 4 KB", 50, 1}, {"single, 65 KB", 800, 1},
}

const orderCard, itemPrice = "4111", 11.5

func (l orderLoad) order() []byte {
	const item = `{"sku":"A-%d","name":"green tea, loose","qty":%[1]d,"price":%g,"tags":["a","b"]}`
	var items []string
	for i := range l.items {
		items = append(items, fmt.Sprintf(item, i, itemPrice))
	}
	return fmt.Appendf(nil, `{"id":1,"card":%q,"items":[%s]}`, orderCard, strings.Join(items, ","))
}

// check returns an error unless the result shows that the job was done on the load's order.
func (l orderLoad) check(job string, result []byte) error {
	var order struct {
		Card  string
		Total float64
		Items []struct{}
	}
	if err := json.Unmarshal(result, &order); err != nil {
		return err
	}
	done := order.Card != orderCard
	if job == sumJob {
		done = order.Total == itemPrice*float64(l.items*(l.items-1)/2)
	}
	if !done || len(order.Items) != l.items {
		return fmt.Errorf("wrong result: %.200s", result)
	}
	return nil
}

// orderBench measures the order table.
type orderBench struct {
	options
	measured, reference program
	dir                 string
	log                 io.Writer
}

// report leaves out a row that cannot start, and returns the reason as part of the error.
func (b orderBench) report(ctx context.Context, r *report) (failed error) {
	var sites []*orderSite
	cells := [][]string{{"CPU µs per order"}}
	for _, row := range b.orderRows() {
		site, err := b.open(ctx, row)
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", row.name(), err))
			continue
		}
		defer site.close()
		sites = append(sites, site)
		cells = append(cells, []string{row.name()})
	}
	for _, load := range orderLoads {
		column, err := b.column(sites, load)
		if err != nil {
			return errors.Join(failed, err)
		}
		for i, cell := range column {
			cells[i] = append(cells[i], cell)
		}
	}
	r.printf("\n%s", formatCells(cells, b.markdown))
	r.printf("\nIn brackets: the ratio to the first row of the same job. A row keeps its servers for all rounds.\n")
	return failed
}

// column measures the sites in turn, and returns the heading and a cell for each site.
func (b orderBench) column(sites []*orderSite, load orderLoad) ([]string, error) {
	costs := make([][]float64, len(sites))
	for range b.rounds {
		for i, site := range sites {
			cost, err := site.measure(load, b.timing)
			if err != nil {
				return nil, fmt.Errorf("%s, %s: %w\n%s", site.row.name(), load.name, err, site.servers.logTail())
			}
			costs[i] = append(costs[i], cost)
			fmt.Fprintf(b.log, "%s, %s: %.1f µs\n", site.row.name(), load.name, cost)
		}
	}
	cells := []string{load.name}
	for i, site := range sites {
		cell := formatDigits(median(costs[i]))
		first := slices.IndexFunc(sites, func(s *orderSite) bool { return s.row.job == site.row.job })
		if first != i {
			cell += " (" + formatDigits(median(ratios(costs[first], costs[i]))) + ")"
		}
		cells = append(cells, cell)
	}
	return cells, nil
}

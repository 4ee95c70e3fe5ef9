package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// peakInTurns lets a fifth of the tenants take turns at a script of the operator, and checks each result.
func (s tenantSuite) peakInTurns(ctx context.Context) (tenantFigure, error) {
	const budgetMiB, turns = 256, 3
	path := filepath.Join(s.dir, "turns.js")
	if err := os.WriteFile(path, []byte(`export default m => ({ text: "masked" });`), 0o600); err != nil {
		return tenantFigure{}, err
	}
	t, err := s.openSite(ctx, s.templated()+fmt.Sprintf(`budgets { server_memory: %dMB }
transforms: [{ name: mask, script: %q, on: publish, subjects: "orders.card" }]
`, budgetMiB, path))
	if err != nil {
		return tenantFigure{}, err
	}
	defer t.close()
	shop, err := dialNats(t.server.addr)
	if err != nil {
		return tenantFigure{}, err
	}
	defer shop.conn.Close()
	orders, err := shop.conn.SubscribeSync("orders.*.card")
	if err := errors.Join(err, shop.conn.Flush(), t.fill(s.tenants/5)); err != nil {
		return tenantFigure{}, err
	}
	var peak float64
	for n := range turns * len(t.tenants) {
		if err := t.tenants[n%len(t.tenants)].confirm([]byte("PUB orders.card 4\r\n4111\r\n")); err != nil {
			return tenantFigure{}, err
		}
		order, err := orders.NextMsg(readyWithin)
		if err != nil || string(order.Data) != "masked" {
			return tenantFigure{}, errors.Join(err, fmt.Errorf("order %d is not masked\n%s", n, t.server.logTail()))
		}
		private, err := t.privateMemory()
		if err != nil {
			return tenantFigure{}, err
		}
		peak = max(peak, private)
	}
	return beside(peak, budgetMiB), nil
}

// deployIdentity deploys the driver identity as a tenant.
func (t *tenantSite) deployIdentity(tenant int) error {
	const request = `{"name":"own","kind":"driver","driver":"identity","options":{"on":"publish","subjects":"own.>"}}`
	client, err := dialNats(t.server.addr.as(tenantName(tenant)))
	if err != nil {
		return err
	}
	defer client.conn.Close()
	replies, err := client.conn.SubscribeSync(client.conn.NewInbox())
	if err != nil {
		return err
	}
	if err := client.conn.PublishRequest("$SYS.REQ.PLUGIN.DEPLOY", replies.Subject, []byte(request)); err != nil {
		return err
	}
	for {
		reply, err := replies.NextMsg(scaleTimeout)
		switch {
		case err != nil:
			return err
		case strings.HasPrefix(string(reply.Data), `{"result"`):
			return nil
		case !strings.HasPrefix(string(reply.Data), `{"pending"`):
			return fmt.Errorf("the deployment of tenant %d: %s", tenant, reply.Data)
		}
	}
}

// againstFewerDeployed compares a cost on two servers, on which few and many tenants have each deployed a transform.
func (s tenantSuite) againstFewerDeployed(
	ctx context.Context, few, many int, measure func(*tenantSite) (float64, error),
) (tenantFigure, error) {
	var sites []*tenantSite
	for _, count := range []int{few, many} {
		t, err := s.openSite(ctx, s.templated()+"deployments { accounts: [\"c-*\"] }\n")
		if err != nil {
			return tenantFigure{}, err
		}
		defer t.close()
		if err := oneByOne(count, t.deployIdentity)(); err != nil {
			return tenantFigure{}, err
		}
		sites = append(sites, t)
	}
	var costs [2][]float64
	for range s.rounds {
		for i, t := range sites {
			cost, err := measure(t)
			if err != nil {
				return tenantFigure{}, err
			}
			costs[i] = append(costs[i], cost)
		}
	}
	return tenantFigure{median(costs[1]), median(costs[0]), median(ratios(costs[0], costs[1]))}, nil
}

// restart returns when a new process of the server is ready.
func (t *tenantSite) restart() error {
	t.server.end(syscall.SIGTERM)
	if err := t.server.spawn(t.ctx); err != nil {
		return err
	}
	_, err := t.awaitLogged("Server is ready", 1)
	return err
}

func (s tenantSuite) deployedStart(ctx context.Context) (tenantFigure, error) {
	count := s.tenants * 3 / 10
	return s.againstFewerDeployed(ctx, count/10, count, func(t *tenantSite) (float64, error) {
		if err := t.restart(); err != nil {
			return 0, err
		}
		used, err := cpuTime(t.server.pid)
		return used.Seconds() * 1000, err
	})
}

// newSubject measures the shop's messages, each on a subject of its own that no transform selects.
func (s tenantSuite) newSubject(ctx context.Context) (tenantFigure, error) {
	messages := 100 * s.tenants
	var lines []byte
	for n := range messages {
		lines = fmt.Appendf(lines, "PUB unrelated.%d 0\r\n\r\n", n)
	}
	return s.againstFewerDeployed(ctx, 0, s.tenants/10, func(t *tenantSite) (float64, error) {
		if err := t.restart(); err != nil { // so that only the tenants' transforms are left, and not their accounts
			return 0, err
		}
		conn, err := dialRaw(t.server.addr)
		if err != nil {
			return 0, err
		}
		defer conn.close()
		before, err := cpuTime(t.server.pid)
		if err := errors.Join(err, conn.confirm(lines)); err != nil {
			return 0, err
		}
		after, err := cpuTime(t.server.pid)
		return (after - before).Seconds() * 1e6 / float64(messages), err
	})
}

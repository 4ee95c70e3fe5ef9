package store

import "testing"

func TestReplicasGoToALocalStoreIfTheDefaultOneIsShared(t *testing.T) {
	t.Parallel()
	const (
		cluster = "server_name: a, jetstream { store_dir: js }, cluster { name: c, port: 6222 }\n"
		shared  = "db { driver: far }, "
		sealed  = "db { driver: far, seal { key: secret } }, "
		locals  = "a { driver: fake }, b { driver: fake, seal { key: secret } }, "
	)
	for block, want := range map[string]string{
		shared + locals + "default: b":                 "b",
		shared + locals + "default: db":                "a",
		shared + locals + "default: db, replicated: b": "b",
		sealed + locals + "default: db":                "b",
		sealed + "a { driver: fake }, default: db":     "",
	} {
		plan, err := NewPlan(options(t, cluster+"storage { "+block+" }"), newProgram())
		if err != nil {
			t.Fatalf("%s: %v", block, err)
		}
		if got := plan.localOf(Default); got != want {
			t.Errorf("%s: got %q, want %q", block, got, want)
		}
	}
}

package node

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/option"
)

func TestModulesStartAfterThoseThatTheyName(t *testing.T) {
	t.Parallel()
	modules, err := NewModules(
		module.Module{Name: "a", After: []string{"absent", "c"}},
		module.Module{Name: "b"},
		module.Module{Name: "c", Needs: []string{"d"}},
		module.Module{Name: "d"},
	)
	if want := []string{"d", "c", "a", "b"}; err != nil || !slices.Equal(modules.Names(), want) {
		t.Errorf("order %q, error %v; want %q", modules.Names(), err, want)
	}
}

func TestInvalidListOfModulesIsRefused(t *testing.T) {
	t.Parallel()
	command := []module.Command{{Name: "x", Run: func(context.Context, []string) error { return nil }}}
	for want, list := range map[string][]module.Module{
		`invalid module name ""`:       {{}},
		`invalid module name "a-b"`:    {{Name: "a-b"}},
		`two modules are named "a"`:    {{Name: "a"}, {Name: "a"}},
		`"a" needs module "b", which`:  {{Name: "a", Needs: []string{"b"}}},
		"in a circle: a, b, a":         {{Name: "a", Needs: []string{"b"}}, {Name: "b", After: []string{"a"}}},
		`both have the command "x"`:    {{Name: "a", Commands: command}, {Name: "b", Commands: command}},
		`has an invalid command "run"`: {{Name: "a", Commands: []module.Command{{Name: "run"}}}},
	} {
		if _, err := NewModules(list...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %s", err, want)
		}
	}
}

func TestOptionsOfAMissingModuleAreRefusedWithItsName(t *testing.T) {
	t.Parallel()
	for text, name := range map[string]string{
		"jetstream {}":                         "jetstream",
		"accounts { A { jetstream: enable } }": "jetstream",
		"storage { m { driver: memory } }":     "streams",
		"mqtt { port: 1883 }":                  "mqtt",
		"streaming {}":                         "streaming",
		"console { login: true }":              "console",
		"deployments {}":                       "deployments",
		"modules { line { port: 1 } }":         "line",
	} {
		err := Modules{}.validate(options(t, text), nil)
		if err == nil || !strings.Contains(err.Error(), "module "+strconv.Quote(name)) {
			t.Errorf("%s: error %v", text, err)
		}
	}
	if err := (Modules{}).validate(options(t, "jetstream: disabled"), nil); err != nil {
		t.Errorf("with JetStream disabled: %v", err)
	}
}

var (
	greetingOption = option.Text("greeting").Default("hello")
	portOption     = option.Number("port").Refused("port")
	innerOption    = option.Block("inner", option.NewTable(option.Number("size"))).Refused("inner")
)

// greeter is a module with an option, a page and a metric. It provides its greeting unless that is empty.
func greeter(path string) module.Module {
	return module.Module{
		Name: "greeter", Options: option.NewTable(greetingOption, portOption, innerOption),
		New: func(h *module.Host) []module.Component {
			greeting := func() string { return greetingOption.Get(h.Settings(h.Options())) }
			h.HandleHTTP(path, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				fmt.Fprint(w, greeting(), " at ", r.URL.Path)
			}))
			return []module.Component{{
				Enabled: func(o *config.Options) bool { return greetingOption.Get(h.Settings(o)) != "" },
				Start: func(context.Context, *config.Options) error {
					module.Provide(h, greeting)
					return nil
				},
				Metrics: func() []module.Metric {
					labels := map[string]string{"text": greeting()}
					return []module.Metric{{Name: "greetings", Counter: true, Labels: labels, Value: 3}}
				},
			}}
		},
	}
}

const monitored = "listen: \"127.0.0.1:-1\"\nhttp: \"127.0.0.1:-1\"\nhttp_base_path: \"/base\"\n"

func withModules(t *testing.T, text string, list ...module.Module) (*Node, error) {
	t.Helper()
	modules, err := NewModules(list...)
	if err != nil {
		t.Fatal(err)
	}
	registry, err := host.NewRegistry(modules.Drivers())
	if err != nil {
		t.Fatal(err)
	}
	o := options(t, text)
	if err := modules.Resolve(o, registry); err != nil {
		return nil, err
	}
	n := New(t.Context(), Config{Modules: modules, Options: o, Log: openLog(t), Registry: registry, Quit: func() {}})
	t.Cleanup(n.Shutdown)
	return n, n.Start()
}

func get(t *testing.T, n *Node, path string) string {
	t.Helper()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get("http://" + n.Addresses().Monitoring.String() + path)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

func TestModuleFollowsItsOptionsThroughReloads(t *testing.T) {
	t.Parallel()
	with := func(block string) string { return monitored + "modules { greeter { " + block + " } }" }
	n, err := withModules(t, with("port: 1, inner { size: 1 }"), greeter("/greet"))
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct{ block, refusal, greeting string }{
		{"port: 1, inner { size: 1 }", "", "hello"},
		{"port: 1, inner { size: 1 }, greeting: hi", "", "hi"},
		{"port: 2, inner { size: 1 }", "modules.greeter.port", "hi"},
		{"port: 1, inner { size: 2 }", "modules.greeter.inner", "hi"},
		{"port: 1, inner { size: 1 }, greting: ho", `unknown field "greting"`, "hi"},
		{`port: 1, inner { size: 1 }, greeting: ""`, "", ""},
	} {
		err := n.ReloadFrom(t.Context(), func() (*config.Options, error) { return options(t, with(step.block)), nil })
		if (err == nil) != (step.refusal == "") || err != nil && !strings.Contains(err.Error(), step.refusal) {
			t.Errorf("%s: error %v, want %q", step.block, err, step.refusal)
		}
		if got, want := get(t, n, "/base/greet"), step.greeting+" at /greet"; got != want {
			t.Errorf("%s: the page says %q, want %q", step.block, got, want)
		}
		runs := step.greeting != ""
		series := fmt.Sprintf(`gnatsd_greeter_greetings{server_id=%q,text=%q} 3`, n.Broker().ID(), step.greeting)
		if strings.Contains(get(t, n, "/base/metrics"), series) != runs {
			t.Errorf("%s: want %s to be shown: %v", step.block, series, runs)
		}
		if _, found := module.Find[func() string](n.Host()); found != runs {
			t.Errorf("%s: its value is provided: %v", step.block, found)
		}
	}
	for path, name := range map[string]string{"/base/console/": "console", "/base/streaming/serverz": "streaming"} {
		if page := get(t, n, path); !strings.Contains(page, "without module "+strconv.Quote(name)) {
			t.Errorf("%s says %q", path, page)
		}
	}
}

func TestPreviewOfAMissingModuleCountsOnlyWithoutIt(t *testing.T) {
	t.Parallel()
	needy := module.Module{Name: "a", Preview: func(*config.Options) ([]string, error) {
		return nil, fmt.Errorf("there is data, and %w", buildinfo.Without("migration"))
	}}
	if _, err := (Modules{list: []module.Module{needy}}).Preview(nil); err == nil {
		t.Error("without the module there is no error")
	}
	if _, err := (Modules{list: []module.Module{needy, {Name: "migration"}}}).Preview(nil); err != nil {
		t.Errorf("with the module: %v", err)
	}
}

func TestModuleCannotTakeAnotherPage(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]string{
		"/varz": "is taken", "/console/": "is taken",
		"/": "invalid path", "greet": "invalid path", "/{x": "invalid path",
	} {
		if _, err := withModules(t, monitored, greeter(path)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %q", path, err, want)
		}
	}
}

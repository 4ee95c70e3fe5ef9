//go:build integration && unix

package commands

import (
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/sso"
	"github.com/trellismq/trellis/test/kit/web"
)

// In these configurations, <NAME> stands for the defaults that "config docs" prints in its section NAME.
const (
	defaultsOfProtocols = `
		<Top level>
		server_name: n1, http: "127.0.0.1:-1"
		tls { CERTIFICATE
			<tls>
			ocsp_peer { verify: false
				<tls.ocsp_peer> } }
		ocsp_cache { <ocsp_cache> }
		console { <console> }
		jetstream { store_dir: state
			<jetstream>
			limits { <jetstream.limits>
				batch { <jetstream.limits.batch> } } }
		accounts { APP {
			limits { <accounts.limits> }
			jetstream { <accounts.jetstream> }
			users: [{ user: ann, password: secret, permissions {
				allow_responses { <authorization.users.permissions.allow_responses> } } }] } }
		account_templates { shops { match: "shop-*"
			<account_templates> } }
		auth: [{ driver: userpass
			<auth> }]
		transforms: [{ name: pass, driver: rule, on: publish, subjects: orders, config { rules: [{ when: "true" }] }
			<transforms> }]
		deployments { <deployments> }
		leafnodes { listen: "LEAF"
			<leafnodes> }
		mqtt { listen: "MQTT"
			<mqtt> }`
	defaultsOfStores = `
		server_name: n1, http: "127.0.0.1:-1", jetstream { store_dir: state }
		storage { default: files
			files { driver: file, dir: files
				<storage.NAME>
				<storage.NAME: driver file>
				seal { key: "a secret that is long enough"
					<storage.NAME.seal> } }
			lite { driver: sqlite, file: lite.db
				<storage.NAME: driver sqlite> } }`
	defaultsOfPeers = `
		server_name: n1, http: "127.0.0.1:-1"
		cluster { name: east, listen: "ROUTES"
			<cluster>
			tls { CERTIFICATE
				<cluster.tls> } }
		gateway { name: east, listen: "GATEWAY"
			<gateway> }
		leafnodes { remotes: [{ url: "nats://LEAF"
			<leafnodes.remotes> }] }`
	defaultsOfStreaming = `
		server_name: n1, http: "127.0.0.1:-1"
		streaming { store: file, dir: channels
			<streaming>
			store_limits { <streaming.store_limits> }
			file { <streaming.file> } }`
	// No server starts with this one, which names services that do not exist.
	defaultsOfServices = `
		authorization { users: [{ user: service, password: secret }]
			auth_callout { issuer: ABJHLOVMPA4CI6R5KLNGOB4GSLNIY7IOUPAJC4YFNDLQVIOBYQGUWVLA, auth_users: [service]
				<authorization.auth_callout> } }
		leafnodes { remotes: [{ url: "ws://LEAF", proxy { url: "https://GATEWAY"
			tls { <leafnodes.remotes.proxy.tls> } } }] }
		jetstream { store_dir: state }
		storage { default: pg
			pg { driver: postgres, dsn: "postgres://ROUTES/a"
				<storage.NAME: driver postgres> }
			my { driver: mysql, dsn: "tcp(MQTT)/a"
				<storage.NAME: driver mysql> }
			old { driver: tiered, keep_local: 1GB
				<storage.NAME: driver tiered>
				local { driver: file, dir: local }
				objects { driver: s3, bucket: old
					<storage.NAME.objects> } } }
		auth: [
			{ process: "PROGRAM"
				<plugin.process> }
			{ address: "unix:///run/door.sock"
				<plugin.address> }
			{ script: "SCRIPT", grants { kv: ["$G/keys"]
				<auth.grants> } } ]
		transforms: [
			{ name: module, wasm: "MODULE", on: publish, subjects: a, config { tenant: acme }
				limits { <plugin.wasm.limits> } }
			{ name: script, script: "SCRIPT", on: publish, subjects: b
				limits { <plugin.script.limits> }
				grants { kv: [keys]
					<transforms.grants> } } ]`
)

// printedDefaults returns the settings "NAME: DEFAULT" of each section of the reference, by its first title.
func printedDefaults(t *testing.T) map[string][]string {
	t.Helper()
	defaults := make(map[string][]string)
	row := regexp.MustCompile("(?m)^\\| `(\\w+)`[^|]*\\|[^|]*\\| ([^|]+) \\| (?:yes|no) \\|")
	for section := range strings.SplitSeq(run(t, "config", "docs").expect(t, succeeds).stdout, "\n## ") {
		titles, _, _ := strings.Cut(section, "\n")
		title, _, _ := strings.Cut(strings.ReplaceAll(titles, "`", ""), ", ")
		for _, cells := range row.FindAllStringSubmatch(section, -1) {
			name, value := cells[1], cells[2]
			if name == "host" || name == "port" {
				continue // a test listens only on the loopback interface
			}
			if !regexp.MustCompile(`^(true|false|-?\d+(MB)?)$`).MatchString(value) {
				value = `"` + value + `"`
			}
			defaults[title] = append(defaults[title], name+": "+value)
		}
	}
	return defaults
}

var sectionMark = regexp.MustCompile(`<([^<>\n]+)>`)

// withAndWithout returns a configuration with the printed defaults written out, and the same one without them.
func withAndWithout(t *testing.T, template string, defaults map[string][]string) (with, without string) {
	t.Helper()
	cert, key := sso.Certificate(t)
	template = strings.NewReplacer(
		"CERTIFICATE", `cert_file: "`+cert+`", key_file: "`+key+`"`,
		"PROGRAM", server.Binary(t),
		"SCRIPT", file(t, "pass.js", "export default () => {};"),
		"MODULE", file(t, "a.wasm", ""),
	).Replace(template)
	for _, address := range []string{"LEAF", "MQTT", "ROUTES", "GATEWAY"} {
		template = strings.ReplaceAll(template, address, freeport.Addr(t))
	}
	with = sectionMark.ReplaceAllStringFunc(template, func(mark string) string {
		settings := defaults[strings.Trim(mark, "<>")]
		if len(settings) == 0 {
			t.Errorf("the reference prints no defaults for %s", mark)
		}
		return strings.Join(settings, "\n")
	})
	return with, sectionMark.ReplaceAllString(template, "")
}

// If a printed default is the value that the server uses, writing it out changes nothing.
func TestWritingThePrintedDefaultsChangesNothing(t *testing.T) {
	t.Parallel()
	defaults := printedDefaults(t)
	templates := map[string]string{
		"protocols": defaultsOfProtocols, "stores": defaultsOfStores, "peers": defaultsOfPeers,
		"streaming": defaultsOfStreaming, "services": defaultsOfServices,
	}
	delete(defaults, "storage.NAME.local") // it repeats the options of the drivers file and sqlite
	all := strings.Join(slices.Collect(maps.Values(templates)), "")
	for title := range defaults {
		if !strings.Contains(all, "<"+title+">") {
			t.Errorf("no configuration has the defaults of %s", title)
		}
	}
	for name, template := range templates {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			with, without := withAndWithout(t, template, defaults)
			expectEqual(t, "config show", shownValues(t, with), shownValues(t, without))
			if template != defaultsOfServices {
				expectEqual(t, "/varz", reportedSettings(t, with), reportedSettings(t, without))
			}
		})
	}
}

// shownValues returns what "config show" prints for each option.
func shownValues(t *testing.T, config string) map[string]any {
	t.Helper()
	values := make(map[string]any)
	for line := range strings.Lines(run(t, "config", "show", file(t, "a.conf", config)).expect(t, succeeds).stdout) {
		fields := strings.Fields(line)
		values[fields[0]] = fields[1 : len(fields)-1] // the last field says where the value comes from
	}
	return values
}

// varies matches the members of /varz that are no settings, or that depend on the folder and the free disk space. As in
// nats-server, http_base_path is reported only if it was written.
var varies = regexp.MustCompile(`^(server_id|config_.*|start|now|uptime|port|mem|cpu|(total_)?connections|` +
	`http_base_path|subscriptions|(in|out)_.*|jetstream\.(stats\..*|config\.(store_dir|max_storage)))$`)

// reportedSettings starts a server, and returns the members of its /varz that two runs have in common.
func reportedSettings(t *testing.T, config string) map[string]any {
	t.Helper()
	s := server.Start(t, server.Options{Config: config})
	defer s.Stop()
	settings := make(map[string]any)
	flatten("", web.Of(s, t).Object("/varz"), settings)
	maps.DeleteFunc(settings, func(path string, _ any) bool { return varies.MatchString(path) })
	return settings
}

func flatten(prefix string, o web.Object, into map[string]any) {
	for name, value := range o {
		if inner, ok := value.(web.Object); ok {
			flatten(prefix+name+".", inner, into)
		} else {
			into[prefix+name] = value
		}
	}
}

func expectEqual(t *testing.T, source string, with, without map[string]any) {
	t.Helper()
	both := maps.Clone(with)
	maps.Copy(both, without)
	for _, path := range slices.Sorted(maps.Keys(both)) {
		if !reflect.DeepEqual(with[path], without[path]) {
			t.Errorf("%s: %s is %v with the printed defaults, and %v without", source, path, with[path], without[path])
		}
	}
}

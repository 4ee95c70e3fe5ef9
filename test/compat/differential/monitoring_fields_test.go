package differential

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/server"
)

// This file compares monitoring documents and system events field by field.

// fieldSet maps the path of each innermost field of a document to its values. The elements of a list share the key "*",
// because the servers order most lists differently.
type fieldSet map[string][]string

var (
	// variableNumber matches the fields whose values depend on time, on the machine, or on a server's internal traffic.
	variableNumber = regexp.MustCompile(`(^|\.)(c?id|rid|seq|rtt|mem|cpu|\w*port|active|` +
		`(num_)?subscriptions|(in|out)_(client_)?(msgs|bytes)|pending(_bytes|_size)?|api\.(total|errors)|` +
		`(sent|received)\w*\.(\w+\.)?(msgs|bytes)|(sublist_stats|http_req_stats|disk_io_wait_stats|memstats)\..*|` +
		`num_(cache|inserts|removes|matches)|cache_hit_rate|(max|avg)_fanout|service|system|total)$`)
	// variableText matches the fields whose texts differ between two runs.
	variableText = regexp.MustCompile(`(^|\.)(id|rtt|uptime|idle|go|config_digest|store_dir|sid|profile|` +
		`compression|cmdline\.\*)$`)
	// variableParts are replaced in all texts and keys.
	variableParts = map[*regexp.Regexp]string{
		regexp.MustCompile(`\bN[A-Z2-7]{55,110}\b`):                  "<server>",
		regexp.MustCompile(`^20\d\d-\d\d-\d\dT[\d:.]+(Z|[+-].{5})$`): "<time>",
		regexp.MustCompile(`(127\.0\.0\.1):\d+`):                     "$1:<port>",
		regexp.MustCompile(`^(_INBOX|\$LDS|_R_)\.[^.]+`):             "$1.<random>",
	}
)

func withoutVariableParts(text string) string {
	for part, replacement := range variableParts {
		text = part.ReplaceAllString(text, replacement)
	}
	return text
}

// add adds a decoded JSON value at a path.
func (s fieldSet) add(path string, value any) {
	child := func(key string) string { return strings.TrimPrefix(path+"."+key, ".") }
	text := encode(value)
	switch v := value.(type) {
	case map[string]any:
		for key, member := range v {
			s.add(child(withoutVariableParts(key)), member)
		}
		if len(v) > 0 {
			return
		}
	case []any:
		for _, element := range v {
			s.add(child("*"), element)
		}
		if len(v) > 0 {
			return
		}
	case string:
		text = encode(withoutVariableParts(v))
		if variableText.MatchString(path) {
			text = "<text>"
		}
	case bool, nil:
	default:
		if variableNumber.MatchString(path) {
			text = "<number>"
		}
	}
	s.insert(path, text)
}

func (s fieldSet) insert(path, text string) {
	if i, found := slices.BinarySearch(s[path], text); !found {
		s[path] = slices.Insert(s[path], i, text)
	}
}

func fieldsOf(document []byte) fieldSet {
	s := make(fieldSet)
	s.add("", decode(document))
	return s
}

// generatedName matches the name of a Raft group or of a peer, as a key.
var generatedName = regexp.MustCompile(`\b[SC]-R\d[FM]-\w+|(peers)\.\w+`)

// types returns the set with the JSON type in place of each value, for servers whose state differs from run to run.
func (s fieldSet) types() fieldSet {
	types := make(fieldSet)
	for path, values := range s {
		for _, value := range values {
			switch {
			case value[0] == '"':
				value = "<text>"
			case value == "true", value == "false":
				value = "<boolean>"
			case strings.ContainsAny(value[:1], "-0123456789"):
				value = "<number>"
			}
			types.insert(generatedName.ReplaceAllString(path, "$1<name>"), value)
		}
	}
	return types
}

// compareFields returns an error that names the differences which are not in monitoringDifferences.
func compareFields(operation string, sets pair[fieldSet]) error {
	paths := maps.Clone(sets.trellis)
	maps.Copy(paths, sets.reference)
	// Either server has this field only if its build recorded a commit.
	maps.DeleteFunc(paths, func(path string, _ []string) bool { return strings.HasSuffix(path, "git_commit") })
	var found []string
	for _, path := range slices.Sorted(maps.Keys(paths)) {
		values := both(sets, func(s fieldSet) any {
			if s[path] == nil {
				return missing
			}
			return strings.Join(s[path], " ")
		})
		d := difference{operation: operation, path: path, pair: values}
		if values.trellis != values.reference && !monitoringDifferences.lists(d) {
			found = append(found, fmt.Sprintf("%.80s: %s: Trellis %.400s, nats-server %.400s",
				operation, path, values.trellis, values.reference))
		}
	}
	if len(found) > 0 {
		return fmt.Errorf("the fields differ:\n%s", strings.Join(found, "\n"))
	}
	return nil
}

// observed is a server with the ways to ask it.
type observed struct {
	site        string // the URL of monitoring
	sys, tenant *nats.Conn
}

// monitoringQueries are HTTP paths, and subjects with a body after the space. Subjects that begin with "tenant" are
// sent by a user of the account ACC. ID stands for the server.
var monitoringQueries = []string{
	"/varz", "/connz", "/connz?auth=1&subs=1", "/connz?subs=detail&acc=ACC", "/connz?state=closed&auth=1",
	"/connz?sort=nothing", "/routez?subs=detail", "/gatewayz?accs=1", "/leafz?subs=1", "/subsz",
	"/subsz?subs=1&acc=ACC&test=work.a", "/accountz", "/accountz?acc=ACC", "/accountz?acc=none", "/accstatz",
	"/accstatz?unused=1", "/jsz", "/jsz?acc=ACC&consumers=1&config=1&raft=1", "/healthz", "/healthz?details=1",
	"/healthz?account=ACC&stream=none", "/healthz?account=ACC&stream=none&details=1", "/healthz?stream=ORDERS",
	"/healthz?leaf-remotes-connected=true", "/ipqueuesz", "/raftz", "/debug/vars",

	"SERVER.PING", "SERVER.ID.STATSZ", "SERVER.ID.IDZ", "SERVER.ID.VARZ", `SERVER.ID.CONNZ {"auth":true}`,
	"SERVER.ID.SUBSZ", "SERVER.ID.ROUTEZ", "SERVER.ID.GATEWAYZ", "SERVER.ID.LEAFZ", "SERVER.ID.ACCOUNTZ",
	"SERVER.ID.JSZ", "SERVER.ID.HEALTHZ", "SERVER.ID.EXPVARZ", "SERVER.ID.IPQUEUESZ", "SERVER.ID.RAFTZ",
	`SERVER.ID.PROFILEZ {"name":"threadcreate"}`, `SERVER.ID.KICK {"cid":99999}`, `SERVER.ID.LDM {"cid":99999}`,
	"ACCOUNT.ACC.CONNZ", `ACCOUNT.ACC.SUBSZ {"test":"work.a"}`, "ACCOUNT.ACC.LEAFZ", "ACCOUNT.ACC.JSZ",
	"ACCOUNT.ACC.INFO", "ACCOUNT.ACC.STATZ", "ACCOUNT.ACC.CONNS", "USER.INFO",
	"tenant USER.INFO", "tenant ACCOUNT.PING.CONNZ", "tenant ACCOUNT.PING.STATZ",
}

// ask returns the fields of the response to one of monitoringQueries. A failure is a field too.
func (o observed) ask(query, account string) fieldSet {
	query = strings.NewReplacer("=ACC", "="+account, ".ACC.", "."+account+".",
		".ID.", "."+o.sys.ConnectedServerId()+".").Replace(query)
	if strings.HasPrefix(query, "/") {
		return fieldsOfPage(o.site + query)
	}
	nc := o.sys
	if rest, isTenant := strings.CutPrefix(query, "tenant "); isTenant {
		nc, query = o.tenant, rest
	}
	subject, body, _ := strings.Cut(query, " ")
	m, err := nc.Request("$SYS.REQ."+subject, []byte(body), server.Patience)
	if err != nil {
		return fieldSet{"failure": {err.Error()}}
	}
	return fieldsOf(m.Data)
}

func fieldsOfPage(url string) fieldSet {
	response, err := (&http.Client{Timeout: server.Patience}).Get(url)
	if err != nil {
		return fieldSet{"failure": {err.Error()}}
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return fieldSet{"failure": {err.Error()}}
	}
	fields := fieldsOf(body)
	fields.insert("HTTP status", response.Status)
	return fields
}

// requireSameAnswers repeats each query until the servers agree, since round trips and counts take time to settle.
func requireSameAnswers(t *testing.T, setting string, queries []string, ask func(query string) pair[fieldSet]) {
	t.Helper()
	deadline := time.Now().Add(*timeout)
	for _, query := range queries {
		for {
			answers := ask(query)
			if failure := answers.reference["failure"]; failure != nil {
				t.Fatalf("%s: nats-server: %s", query, failure)
			}
			err := compareFields(setting+" "+query, answers)
			if err == nil {
				break
			}
			if time.Now().After(deadline) {
				t.Error(err)
				break
			}
			time.Sleep(20 * time.Millisecond)
		}
	}
}

func TestFieldSetsMergeListsAndHideVariableValues(t *testing.T) {
	t.Parallel()
	sets := both(pair[string]{
		`{"l":[{"a":1,"rtt":"1ms"},{"a":2}],"url":"127.0.0.1:1","mem":1,"kind":"x","more":true}`,
		`{"l":[{"a":2},{"a":1,"rtt":"2ms"}],"url":"127.0.0.1:2","mem":"1","kind":"y"}`,
	}, func(document string) fieldSet { return fieldsOf([]byte(document)) })
	const want = `the fields differ:
example: kind: Trellis "x", nats-server "y"
example: mem: Trellis <number>, nats-server "1"
example: more: Trellis true, nats-server <missing>`
	if err := compareFields("example", sets); err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

//go:build integration

package requests

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"time"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/wasm"
)

const (
	validDeployment = `{"name":"d#","kind":"driver","driver":"rule","options":{
		"on":["publish"],"subjects":["d#.>"],"except":["d#.no"],"emit":["d#.>"],"accounts":["APP"],"order":2,
		"kinds":["standard"],"on_error":"reject","rejects_to":"rejects","rejects_payload":"original","timeout":"1s",
		"config":{"rules":[{"when":"json.n > 0","subject":"'d#.b'","payload":"json","headers":{"A":"'b'"},
			"remove_headers":["B"]}]}}}`
	validManifest = `{"version":"1","transform":{"name":"t","summary":"s","hooks":["publish"],"reads":["payload"],
		"writes":["payload"],"capabilities":[],"expansion":2,"options":[
			{"name":"a","aliases":["b"],"type":"string","default":"x","secret":true,"required":false},
			{"name":"c","type":"block","custom":false,"fields":[{"name":"d","type":"duration","default":"1s"}]}]}}`
)

func deploymentKinds() []kind {
	deployed := func(s *site) { s.require(s.manage(api.DeploySubject, s.expand(validDeployment))) }
	upgraded := func(s *site) {
		deployed(s)
		s.require(s.manage(api.DeploySubject, s.expand(`{"name":"d#","options":{"order":3}}`)))
	}
	named := fieldsOf[api.Request]()
	all := []kind{
		managementKind(api.DeploySubject, validDeployment, fieldsOf[api.DeployRequest]()),
		managementKind(api.DeploySubject, `{"name":"d#","shadow":1000000,"max_failures":1,"options":{"order":3}}`, nil).
			after(deployed),
		managementKind(api.RollbackSubject, `{"name":"d#"}`, named).after(upgraded),
		managementKind(api.RemoveSubject, `{"name":"d#"}`, named).after(deployed),
		managementKind(api.HistorySubject, `{"name":"d#"}`, named).after(deployed),
		managementKind(api.ListSubject, `{}`, named),
		driverKind("mapping", `{"mappings":{"d#.*":[{"destination":"d#.{{partition(2,1)}}","weight":50}]}}`),
		driverKind("identity", `{"header":"Who","value":"user"}`),
		driverKind("ratelimit", `{"per":"subject","rate":2,"interval":"1s","burst":2,"unit":"bytes","max_keys":9}`),
		driverKind("schema", `{"assert_formats":true,"files":{"a.json":"{}"},"schema":{"type":"object",
			"required":["n"],"allOf":[{"$ref":"a.json"}],"properties":{"n":{"multipleOf":2,"pattern":"a"}}}}`),
		{
			name: "manifest", valid: validManifest, refusal: "export",
			send: func(s *site, body string) error { return deployModule(s, body, `{}`) },
		},
		{
			name: "sandbox", refusal: "export|grant",
			valid: `{"limits":{"memory":16777216,"fuel":1000000},
				"grants":{"kv":["b"],"kv_memory":1000000,"counters":true,"ask":["a"]}}`,
			send: func(s *site, body string) error { return deployModule(s, validManifest, body) },
		},
	}
	for _, verb := range observe.Verbs {
		valid := `{"name":"d#","tap":"t","rate":2}`
		all = append(all, managementKind(observe.TenantPrefix+verb, valid, fieldsOf[observe.Request]()).after(deployed))
	}
	return all
}

func managementKind(subject, valid string, fields document) kind {
	send := func(s *site, body string) error { return s.manage(subject, body) }
	return kind{name: subject, valid: valid, fields: fields, send: send}.then(useTransform)
}

func driverKind(driver, config string) kind {
	send := func(s *site, config string) error {
		return s.manage(api.DeploySubject, s.expand(fmt.Sprintf(`{"name":"d#","kind":"driver","driver":%q,
			"options":{"on":"publish","subjects":"d#.>","config":%s}}`, driver, config)))
	}
	return kind{name: driver, valid: config, send: send}.then(useTransform)
}

// useTransform publishes on a connection of its own, since a rejection may close it.
func useTransform(s *site) {
	nc, err := s.connect(s.appLogin)
	s.require(err)
	for range 3 {
		_ = nc.Publish(s.expand("d#.a"), []byte(`{"n":1}`))
	}
	time.Sleep(moment)
}

// manage sends a request about deployments, and returns the error in its final response.
func (s *site) manage(subject, body string) error {
	sub := s.subscribe(s.app.NewInbox())
	s.require(s.app.PublishRequest(subject, sub.Subject, []byte(body)))
	for deadline := time.Now().Add(patience); ; {
		m, err := sub.NextMsg(time.Until(deadline))
		s.require(err)
		var response api.Response
		s.require(json.Unmarshal(m.Data, &response))
		if response.Pending == "" {
			return errorIn(m)
		}
	}
}

// deployModule deploys a module that has only a manifest. It is refused once its manifest and options have been read.
func deployModule(s *site, manifest, options string) error {
	section := append([]byte{byte(len(wasm.ManifestSection))}, wasm.ManifestSection+manifest...)
	module := append(binary.AppendUvarint([]byte("\x00asm\x01\x00\x00\x00\x00"), uint64(len(section))), section...)
	s.require(s.manage(api.UploadSubject(len(module), 0), string(module)))
	all := parse(options)
	for key, value := range (object{"on": "publish", "subjects": "d#.>", "config": object{"c": object{}}}) {
		all = mutation{[]any{key}, value}.applyTo(all)
	}
	request := object{"name": "d#", "kind": api.WASM, "digest": api.Digest(module), "options": all}
	return s.manage(api.DeploySubject, s.expand(encode(request)))
}

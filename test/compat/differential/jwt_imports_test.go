package differential

import (
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/test/kit/realm"
)

// privateImport is an export that requires a token, and its import, before the claims are signed.
type privateImport struct {
	exporter, importer *realm.Account
	export             *jwt.Export
	imported           *jwt.Import
	token              *jwt.ActivationClaims // nil for none
	signer             realm.Key
	user               *realm.User // of the exporter
}

// crosses probes whether a message crosses a private import after changes to its claims.
func crosses(p *accessPlan, kind jwt.ExportType, change func(*privateImport)) probe {
	exporter, importer := p.account(), p.account()
	x := &privateImport{
		exporter: exporter, importer: importer, signer: exporter.Key, user: exporter.User(),
		export:   &jwt.Export{Subject: "p.*", Type: kind, TokenReq: true},
		imported: &jwt.Import{Account: exporter.Public, Subject: "p.a", Type: kind},
		token:    jwt.NewActivationClaims(importer.Public),
	}
	x.token.ImportSubject, x.token.ImportType = "p.a", kind
	change(x)
	if x.token != nil {
		x.imported.Token = realm.Encode(p.t, x.token, x.signer)
	}
	exporter.Claims.Exports.Add(x.export)
	importer.Claims.Imports.Add(x.imported)
	from, to := x.user, importer.User()
	if kind == jwt.Service {
		from, to = to, from
	}
	subject := string(x.imported.Subject)
	if subject == "p.*" {
		subject = "p.b"
	}
	return reaches(from, subject, to, "*.*")
}

func TestJWTActivations(t *testing.T) {
	t.Parallel()
	stranger := realm.NewKey(t, nkeys.CreateAccount)
	tomorrow, yesterday := time.Now().AddDate(0, 0, 1), time.Now().AddDate(0, 0, -1)
	p := newAccessPlan(t, realm.New(t))
	allowed := map[string]func(*privateImport){
		"valid": func(*privateImport) {},
		"within its lifetime": func(x *privateImport) {
			x.token.NotBefore, x.token.Expires = daysFromNow(-1), daysFromNow(1)
		},
		"wider token":        func(x *privateImport) { x.token.ImportSubject = "p.>" },
		"own issuer account": func(x *privateImport) { x.token.IssuerAccount = x.exporter.Public },
		"signing key": func(x *privateImport) {
			x.signer, x.token.IssuerAccount = x.exporter.SigningKey(), x.exporter.Public
		},
		"issued after the revocation": func(x *privateImport) { x.export.RevokeAt(x.importer.Public, yesterday) },
		"public":                      func(x *privateImport) { x.export.TokenReq, x.token = false, nil },
		"public, token not yet valid": func(x *privateImport) {
			x.export.TokenReq, x.token.NotBefore = false, daysFromNow(1)
		},
		"own token position": func(x *privateImport) {
			x.export.TokenReq, x.export.AccountTokenPosition, x.token = false, 2, nil
			x.imported.Subject = jwt.Subject("p." + x.importer.Public)
		},
	}
	refused := map[string]func(*privateImport){
		"no token":               func(x *privateImport) { x.token = nil },
		"not yet valid":          func(x *privateImport) { x.token.NotBefore = daysFromNow(1) },
		"expired":                func(x *privateImport) { x.token.Expires = daysFromNow(-1) },
		"foreign issuer account": func(x *privateImport) { x.token.IssuerAccount = stranger.Public },
		"unknown signer": func(x *privateImport) {
			x.signer, x.token.IssuerAccount = stranger, x.exporter.Public
		},
		"signed by the importer": func(x *privateImport) {
			x.signer, x.token.IssuerAccount = x.importer.Key, x.exporter.Public
		},
		"signed by the operator": func(x *privateImport) {
			x.signer, x.token.IssuerAccount = p.realm.Key, x.exporter.Public
		},
		"no issuer account":   func(x *privateImport) { x.signer = x.exporter.SigningKey() },
		"for another account": func(x *privateImport) { x.token.Subject = stranger.Public },
		"for another subject": func(x *privateImport) { x.token.ImportSubject = "p.b" },
		"narrower token":      func(x *privateImport) { x.imported.Subject = "p.*" },
		"for the other kind": func(x *privateImport) {
			x.token.ImportType = jwt.Stream + jwt.Service - x.export.Type
		},
		"export of other kind": func(x *privateImport) { x.export.Type = jwt.Stream + jwt.Service - x.export.Type },
		"not exported":         func(x *privateImport) { x.export.Subject = "q.*" },
		"revoked":              func(x *privateImport) { x.export.RevokeAt(x.importer.Public, tomorrow) },
		"all revoked":          func(x *privateImport) { x.export.RevokeAt(jwt.All, tomorrow) },
		"foreign token position": func(x *privateImport) {
			x.export.TokenReq, x.export.AccountTokenPosition, x.token = false, 2, nil
		},
		"wildcard at the token position": func(x *privateImport) {
			x.export.TokenReq, x.export.AccountTokenPosition, x.token, x.imported.Subject = false, 2, nil, "p.*"
		},
		"line break in the target": func(x *privateImport) {
			//lint:ignore SA1019 the deprecated field is still honoured, so it must be validated
			x.export.TokenReq, x.token, x.imported.To = false, nil, "p.a 1 0\r\n\r\nPING\r\nb"
		},
	}
	for _, kind := range []jwt.ExportType{jwt.Stream, jwt.Service} {
		for name, change := range allowed {
			p.allowed(kind.String()+"/"+name, crosses(p, kind, change))
		}
		for name, change := range refused {
			p.refused(kind.String()+"/"+name, crosses(p, kind, change))
		}
		p.stricter(kind.String()+"/token position without the token", crosses(p, kind, func(x *privateImport) {
			x.export.AccountTokenPosition, x.token, x.imported.Subject = 2, nil, jwt.Subject("p."+x.importer.Public)
		}))
	}
	p.run("")
}

func TestJWTSystemImports(t *testing.T) {
	t.Parallel()
	for name, exports := range map[string]jwt.Exports{
		"automatic exports": nil,
		"exports of nsc": {
			{
				Subject: "$SYS.REQ.ACCOUNT.*.*", AccountTokenPosition: 4,
				Type: jwt.Service, ResponseType: jwt.ResponseTypeStream,
			},
			{Subject: "$SYS.ACCOUNT.*.>", Type: jwt.Stream, AccountTokenPosition: 3},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newAccessPlan(t, realm.New(t))
			p.realm.System.Claims.Exports = exports
			planSystemImports(p, exports != nil)
			p.run("")
		})
	}
}

// The imports that every account has need no activation token.
func TestJWTPrivateSystemExports(t *testing.T) {
	t.Parallel()
	for _, export := range []jwt.Subject{"$SYS.REQ.>", "$SYS.REQ.USER.*.INFO", "$SYS.REQ.ACCOUNT.*.*"} {
		t.Run(string(export), func(t *testing.T) {
			t.Parallel()
			p := newAccessPlan(t, realm.New(t))
			system, importer := p.realm.System, p.account()
			system.Claims.Exports.Add(&jwt.Export{Subject: export, Type: jwt.Service, TokenReq: true})
			u := p.account().User()
			for _, name := range []string{
				"ACCOUNT.PING.CONNZ", "SERVER.PING.CONNZ", "ACCOUNT.PING.STATZ", "USER.INFO",
			} {
				p.allowed("automatic import", requests(u, "$SYS.REQ."+name, "", ""))
			}
			subsz := "$SYS.REQ.ACCOUNT." + importer.Public + ".SUBSZ"
			importer.Claims.Imports.Add(&jwt.Import{
				Account: system.Public, Subject: jwt.Subject(subsz), Type: jwt.Service,
			})
			p.refused("import without a token", requests(importer.User(), subsz, "", ""))
			p.run("")
		})
	}
}

func planSystemImports(p *accessPlan, exported bool) {
	system, other := p.realm.System, p.account()
	u := other.User()
	for _, subject := range []string{"ACCOUNT.PING.CONNZ", "SERVER.PING.CONNZ", "ACCOUNT.PING.STATZ", "USER.INFO"} {
		p.allowed("without an import", requests(u, "$SYS.REQ."+subject, "", ""))
	}
	for _, subject := range []string{
		"SERVER.PING", "SERVER.PING.VARZ", "CLAIMS.LIST",
		"ACCOUNT." + other.Public + ".CONNZ", "USER." + other.Public + ".INFO",
	} {
		p.refused("without an import", requests(u, "$SYS.REQ."+subject, "", ""))
	}
	p.refused("options name another account",
		requests(u, "$SYS.REQ.ACCOUNT.PING.STATZ",
			`{"accounts":["`+system.Public+`"],"include_unused":true}`, system.Public))

	importing := func(kind jwt.ExportType, subject func(own string) string) (*realm.User, string) {
		a := p.account()
		name := subject(a.Public)
		a.Claims.Imports.Add(&jwt.Import{Account: system.Public, Subject: jwt.Subject(name), Type: kind})
		return a.User(), name
	}
	service := func(subject func(own string) string, text string) probe {
		u, name := importing(jwt.Service, subject)
		return requests(u, name, "", text)
	}
	fixed := func(subject string) func(string) string { return func(string) string { return subject } }
	for _, verb := range []string{"CONNZ", "STATZ", "SUBSZ", "INFO", "LEAFZ"} {
		own := service(func(own string) string { return "$SYS.REQ.ACCOUNT." + own + "." + verb }, "")
		if exported || verb == "CONNZ" || verb == "STATZ" {
			p.allowed("own "+verb, own)
		} else {
			p.refused("own "+verb, own)
		}
		p.refused("foreign "+verb, service(fixed("$SYS.REQ.ACCOUNT."+other.Public+"."+verb), ""))
	}
	for _, subject := range []string{"SERVER.PING.VARZ", "CLAIMS.UPDATE", "ACCOUNT." + other.Public + ".CLAIMS.LOOKUP"} {
		p.refused("server API", service(fixed("$SYS.REQ."+subject), ""))
	}
	foreignInfo := fixed("$SYS.REQ.USER." + other.Public + ".INFO")
	p.allowed("user info without sharing", service(foreignInfo, `"data":{"user":"","account":"A`),
		service(func(own string) string { return "$SYS.REQ.USER." + own + ".INFO" }, `"account":"A`))
	p.refused("user info of another account", service(foreignInfo, other.Public))
	counter, count := importing(jwt.Service, fixed("$SYS.DEBUG.SUBSCRIBERS"))
	p.allowed("subscribers", requests(counter, count, "", "\r\n0"), requests(counter, count, "nobody", "\r\n0"))
	wild, _ := importing(jwt.Service, fixed("$SYS.REQ.ACCOUNT.*.CONNZ"))
	p.refused("wildcard import", requests(wild, "$SYS.REQ.ACCOUNT."+other.Public+".CONNZ", "", ""))

	events := func(subject func(own string) string) probe {
		u, name := importing(jwt.Stream, subject)
		return reaches(system.User(), name, u, name)
	}
	own := events(func(own string) string { return "$SYS.ACCOUNT." + own + ".PROBE" })
	if exported {
		p.allowed("own events", own)
	} else {
		p.refused("own events", own)
	}
	p.refused("foreign events", events(fixed("$SYS.ACCOUNT."+other.Public+".PROBE")),
		events(fixed("$SYS.SERVER.X.PROBE")))
}

package sso

import (
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-ldap/ldap/v3"

	"github.com/trellismq/trellis/test/kit/freeport"
)

// The service account of a Directory. Each user's password is the name and "-password".
const (
	ServiceDN       = "cn=trellis,dc=example,dc=com"
	ServicePassword = "service-password"
)

const (
	slapd                = "/usr/sbin/slapd"
	rootDN, rootPassword = "cn=root,dc=example,dc=com", "root-password"
)

//go:embed directory.ldif
var entries string

// slapdConfig allows a bind with a DN and no password, as Active Directory does. Anonymous clients can find users but
// not groups, and only the service account can read groups.
const slapdConfig = `
include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/inetorgperson.schema
modulepath /usr/lib/ldap
moduleload back_mdb
moduleload memberof
moduleload ppolicy
allow bind_anon_dn
TLSCertificateFile %q
TLSCertificateKeyFile %q
database mdb
directory %q
dbnosync
suffix "dc=example,dc=com"
rootdn %q
rootpw %q
overlay memberof
overlay ppolicy
access to attrs=userPassword by anonymous auth
%s
access to dn.subtree="ou=groups,dc=example,dc=com" by dn.exact=%q read
access to * by * read
`

// Directory is a slapd with the entries of directory.ldif.
type Directory struct {
	URL    string // ldap://, with StartTLS available
	TLSURL string // ldaps://
	CAFile string

	tb     testing.TB
	config string
	cmd    *exec.Cmd // nil while stopped
}

// StartDirectory starts a directory that ends with the test. It skips the test if Debian's slapd is not installed.
// The access rules take precedence over the usual ones.
func StartDirectory(tb testing.TB, access ...string) *Directory {
	tb.Helper()
	if _, err := os.Stat("/usr/lib/ldap/memberof.so"); err != nil {
		tb.Skip("NOT TESTED: LDAP, because Debian's slapd is not installed")
	}
	dir := tb.TempDir()
	certFile, keyFile := Certificate(tb)
	d := &Directory{
		URL: "ldap://" + freeport.Addr(tb), TLSURL: "ldaps://" + freeport.Addr(tb), CAFile: certFile,
		tb: tb, config: filepath.Join(dir, "slapd.conf"),
	}
	config := fmt.Appendf(nil, slapdConfig, certFile, keyFile, dir, rootDN, rootPassword,
		strings.Join(access, "\n"), ServiceDN)
	check(tb, os.WriteFile(d.config, config, 0o600))
	tb.Cleanup(d.Stop)
	d.Start()
	conn := d.Admin()
	for entry := range strings.SplitSeq(strings.TrimSpace(entries), "\n\n") {
		check(tb, conn.Add(addRequest(entry)))
	}
	return d
}

func addRequest(ldif string) *ldap.AddRequest {
	lines := strings.Split(ldif, "\n")
	values := make(map[string][]string)
	for _, line := range lines[1:] {
		name, value, _ := strings.Cut(line, ": ")
		values[name] = append(values[name], value)
	}
	request := ldap.NewAddRequest(strings.TrimPrefix(lines[0], "dn: "), nil)
	for name, list := range values {
		request.Attribute(name, list)
	}
	return request
}

// Start starts a stopped directory, and returns when it answers.
func (d *Directory) Start() {
	d.tb.Helper()
	cmd := exec.Command(slapd, "-d", "none", "-f", d.config, "-h", d.URL+" "+d.TLSURL)
	var log strings.Builder
	cmd.Stderr = &log
	endWithParent(cmd)
	check(d.tb, cmd.Start())
	d.cmd = cmd
	deadline := time.Now().Add(30 * time.Second)
	for now := range time.Tick(5 * time.Millisecond) {
		conn, err := d.bindAsRoot()
		if err == nil {
			conn.Close()
			return
		}
		if now.After(deadline) {
			d.Stop()
			d.tb.Fatalf("slapd does not answer: %v\n%s", err, &log)
		}
	}
}

// Stop kills the directory. Its entries stay.
func (d *Directory) Stop() {
	if d.cmd != nil {
		_, _ = d.cmd.Process.Kill(), d.cmd.Wait() // Wait reports the signal
		d.cmd = nil
	}
}

// Admin returns a connection that may change every entry.
func (d *Directory) Admin() *ldap.Conn {
	d.tb.Helper()
	conn, err := d.bindAsRoot()
	check(d.tb, err)
	d.tb.Cleanup(func() { conn.Close() })
	return conn
}

// RemoveMember takes a user of ou=people out of a group of ou=groups.
func (d *Directory) RemoveMember(group, user string) {
	d.tb.Helper()
	change := ldap.NewModifyRequest("cn="+group+",ou=groups,dc=example,dc=com", nil)
	change.Delete("member", []string{"uid=" + user + ",ou=people,dc=example,dc=com"})
	check(d.tb, d.Admin().Modify(change))
}

// ResetPassword marks the password of a user of ou=people as one that must be changed.
func (d *Directory) ResetPassword(user string) {
	d.tb.Helper()
	conn := d.Admin()
	policy := "cn=policy-" + user + ",dc=example,dc=com"
	const attributes = "\nobjectClass: device\nobjectClass: pwdPolicy\npwdAttribute: userPassword\npwdMustChange: TRUE"
	check(d.tb, conn.Add(addRequest("dn: "+policy+attributes)))
	change := ldap.NewModifyRequest("uid="+user+",ou=people,dc=example,dc=com", nil)
	change.Replace("pwdPolicySubentry", []string{policy})
	change.Replace("pwdReset", []string{"TRUE"})
	check(d.tb, conn.Modify(change))
}

func (d *Directory) bindAsRoot() (*ldap.Conn, error) {
	conn, err := ldap.DialURL(d.URL)
	if err != nil {
		return nil, err
	}
	if err := conn.Bind(rootDN, rootPassword); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

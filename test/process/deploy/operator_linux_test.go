//go:build integration

package deploy

import (
	"regexp"
	"strings"
	"testing"
)

const operatorGuide = "docs/guides/auth/operator-mode.md"

// The guide runs as it is written, and with the Ed25519 keys that it offers instead.
func TestOperatorGuideRunsWithNSC(t *testing.T) {
	long(t)
	need(t, "nsc", "curl", "systemd-sysusers")
	page := readFile(t, operatorGuide)
	rotation := section(t, operatorGuide, "Replacing an account's key") // it needs a post-quantum operator
	classical := regexp.MustCompile(`(?m)^\$ nsc add operator `).ReplaceAllString(page, "${0}--alg ed25519 ")
	classical = strings.Replace(classical, strings.TrimSpace(rotation), "", 1)
	for prefix, text := range map[string]string{"APQ2": page, "A[A-D]": classical} {
		t.Run(prefix, func(t *testing.T) {
			m := boot(t)
			m.copy("/etc/systemd/system/trellis.service", "deploy/systemd/trellis.service")
			m.copy("/etc/sysusers.d/trellis.conf", "deploy/systemd/trellis.sysusers")
			m.prelude = "export HOME=/var/lib NSC_HOME=/var/lib/nsc NKEYS_PATH=/var/lib/nsc/keys"
			m.run("systemd-sysusers && systemctl daemon-reload && mkdir -p /var/lib/nsc/stores")
			m.run("nsc env --store /var/lib/nsc/stores")
			m.followText(t, operatorGuide, text)
			m.run("ls /var/lib/trellis/jwt | grep -c '^" + prefix + "' | grep -qx 2")
		})
	}
}

package realm

import (
	"os"
	"path/filepath"

	"github.com/nats-io/jwt/v2"
)

// Operator writes the operator's JWT into a folder and returns the path.
func (r *Realm) Operator(dir string) string {
	r.tb.Helper()
	return r.write(filepath.Join(dir, "operator.jwt"), r.JWT)
}

// NSC makes the folder of the operator as nsc keeps it, with the system account and these,
// and returns its path.
func (r *Realm) NSC(dir string, accounts ...*Account) string {
	r.tb.Helper()
	folder := filepath.Join(dir, "realm")
	r.write(filepath.Join(folder, "realm.jwt"), r.JWT)
	r.write(filepath.Join(folder, ".nsc"), `{"kind":"operator","name":"realm","version":"1"}`)
	for _, a := range append([]*Account{r.System}, accounts...) {
		r.Edit(folder, a)
	}
	return folder
}

// Edit writes an account, as it is now, into a folder of nsc.
func (r *Realm) Edit(folder string, a *Account) {
	r.tb.Helper()
	name := a.Claims.Name
	r.write(filepath.Join(folder, "accounts", name, name+".jwt"), a.JWT())
}

// Credentials writes what a user needs to log in into a folder and returns the path.
func (u *User) Credentials(dir string) string {
	u.tb.Helper()
	seed, err := u.Seed()
	if err != nil {
		u.tb.Fatal(err)
	}
	text, err := jwt.FormatUserConfig(u.JWT, seed)
	if err != nil {
		u.tb.Fatal(err)
	}
	path := filepath.Join(dir, u.Public+".creds")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		u.tb.Fatal(err)
	}
	return path
}

func (r *Realm) write(path, text string) string {
	r.tb.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		r.tb.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		r.tb.Fatal(err)
	}
	return path
}

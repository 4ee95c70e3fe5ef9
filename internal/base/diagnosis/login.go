package diagnosis

import "regexp"

// refusedLogin matches the errors with which PostgreSQL, MariaDB and MySQL refuse a user or its password. It goes by
// the text, because only that is left of the error of a store in a plugin.
var refusedLogin = regexp.MustCompile(`\(SQLSTATE 28(000|P01)\)|\bError (1044|1045|1698)\b`)

// StoreAdvice returns the next step for the error of a store: usual, unless its database has refused the login.
func StoreAdvice(err error, usual string) string {
	if err == nil || !refusedLogin.MatchString(err.Error()) {
		return usual
	}
	return "Correct the user and the password in the store's `dsn` or `dsn_file`, and reload the server. " +
		"If they are right, let that user log in to the database from this server."
}

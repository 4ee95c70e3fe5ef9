// Package passwd is the command that makes passwords and their bcrypt hashes, as
// mkpasswd does.
package passwd

// Package password verifies passwords against the hashes that user databases hold: bcrypt, Argon2, scrypt and PBKDF2,
// in the text forms of crypt, PHC, passlib, Django, Werkzeug, Spring Security, PHP and Mosquitto.
//
// A hash names its own cost, and any client can have it computed. So Parse refuses a hash that takes more than a few
// seconds or 256 MiB. The whole process computes at most one hash per processor, in 256 MiB together or in half of its
// memory limit, whichever is less.
package password

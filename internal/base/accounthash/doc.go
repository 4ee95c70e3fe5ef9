// Package accounthash replaces the functions by which a subject names the hash of an account, such as
// {{account-hash()}}.
package accounthash

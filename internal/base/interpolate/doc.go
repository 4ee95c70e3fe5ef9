// Package interpolate replaces the references in a string of a configuration: ${NAME}, ${NAME:-default} and
// ${file:PATH}, each of which may begin with url: to be percent-encoded. PATH may have variables. $${ stands
// for ${.
//
// It makes one pass, so the text that a reference yields is never searched for references. Its own errors do not quote
// the string, which may be a password.
package interpolate

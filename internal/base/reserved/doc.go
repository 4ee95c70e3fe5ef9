// Package reserved has the table of the server's own subjects: a row for each prefix, and a column for each
// restriction. A new protocol adds its rows here.
package reserved

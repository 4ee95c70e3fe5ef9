// Package accountname checks the names of accounts that come from data, and matches them against the patterns of
// account templates.
//
// A pattern has one "*", which stands for one or more characters, and some fixed text.
package accountname

// Package mysql keeps a store in a database of MariaDB or MySQL.
//
// It uses InnoDB, since other engines have no transactions. Writers are fenced by a row that every transaction updates
// first.
package mysql

// Package postgres keeps a store in a PostgreSQL database, or in one that speaks its protocol and its SQL.
//
// It needs no feature specific to one server: no advisory locks, notifications or server-side code. Writers are fenced
// by a row that every transaction updates first. If a server lacks a setting, the driver assumes the required behaviour
// and logs that.
package postgres

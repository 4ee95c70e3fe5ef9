// Package routes tests clusters: the route protocol against hand-driven peers, and whole meshes under faults.
package routes

package storedir

// ServeReplicas is the file by which `trellis doctor` tells a stopped single server to serve the replicas in its
// stores. The next start removes it.
const ServeReplicas = "trellis.serve-replicas"

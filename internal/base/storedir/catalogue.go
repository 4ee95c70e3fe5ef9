package storedir

// Catalogue is the file in the store directory that lists the logs of all stores. It is empty without any.
const Catalogue = "trellis.catalogue"

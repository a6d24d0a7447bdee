// Package recordview decodes, masks and formats records for the commands, the HTTP API and the console. What it returns is
// limited in size and free of control characters. It keeps no state.
//
// A [Viewer] combines the packages below it: mask hides values, schemaregistry decodes them, and contentfilter matches
// only what is shown.
package recordview

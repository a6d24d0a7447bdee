package preflight

// IDSchemaRegistry is the ID of the finding about the Schema Registry.
const IDSchemaRegistry = "schema_registry"

// WithSchemaRegistry adds the result of a request to the Schema Registry at url. A failure is only a warning, because
// delivery does not need the registry.
func WithSchemaRegistry(findings []Finding, url string, err error) []Finding {
	f := Finding{ID: IDSchemaRegistry, Severity: Pass, Subject: url, Found: "it answers"}
	if err != nil {
		f.Severity = Warn
		f.Found = "keys and values cannot be decoded: " + err.Error()
		f.Do = "check the settings in schema_registry, the network, and that the registry is up"
	}
	return sorted(append(findings, f))
}

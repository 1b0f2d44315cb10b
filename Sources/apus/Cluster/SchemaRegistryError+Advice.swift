internal import ApusSchemaClient

extension SchemaRegistryError {
    /// What went wrong, and then what to do. A registry gets neither the cluster's TLS settings nor its login.
    var sentence: String {
        if code == 401 || code == 40101 {
            return description
                + "; set basic.auth.user.info=USER:PASSWORD in --command-config or the profile"
        }
        guard kind == .unavailable else { return description }
        return description.replacing(" ssl.", with: " schema.registry.ssl.")
    }
}

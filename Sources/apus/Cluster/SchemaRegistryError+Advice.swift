internal import ApusSchemaClient

extension SchemaRegistryError {
    /// What went wrong, and then what to do. A registry does not get the cluster's login.
    var sentence: String {
        if code == 401 || code == 40101 {
            return description
                + "; set basic.auth.user.info=USER:PASSWORD in --command-config or the profile"
        }
        return description
    }
}

internal import ApusArguments
internal import ApusConnectSQL
internal import ApusHTTP
internal import ApusPrimitives
internal import ApusSecurity

/// Where `apus sql` finds Kafka Connect's routes. A user and a password in the URL are its login there.
enum ConnectAddress {
    static let variable = "CONNECT_URL"
    static let advice = "add --connect URL, or set \(variable)"

    /// Returns nil if neither the option nor the variable is set.
    static func connectors(at option: String?, _ shell: Shell) throws(UsageError)
        -> RemoteConnectors?
    {
        guard var url = option ?? shell.variables[variable], !url.isEmpty else { return nil }
        var authorization: Secret?
        if let start = url.firstRange(of: "://")?.upperBound,
            let at = url[start...].prefix(while: { $0 != "/" }).lastIndex(of: "@"),
            let login = HTTPAddress.unescaped(url[start..<at])
        {
            authorization = Secret("Basic \(Base64.encode(Array(login.utf8)))")
            url.removeSubrange(start...at)
        }
        do {
            return try ConnectEndpoint(url, setting: option == nil ? variable : "--connect")
                .connectors(authorization: authorization)
        } catch {
            throw UsageError(reason: "\(error)")
        }
    }
}

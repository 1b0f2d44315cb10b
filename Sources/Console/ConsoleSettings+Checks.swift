internal import ApusNetworking
internal import ApusPrimitives

extension ConsoleSettings {
    /// Refuses other sites in the user's browser, and other machines unless there is a login.
    func checkSource(of request: HTTPRequest, from address: String) throws(HTTPRefusal) {
        guard needsLogin || address == "::1" || address.hasPrefix("127.") else {
            throw HTTPRefusal(
                .forbidden, "Set console.password to use the console from another machine.")
        }
        let host = request.fields["host"]?.lowercased() ?? ""
        guard isOwn(host) else {
            throw HTTPRefusal(
                .forbidden, "The console does not accept this host name. Use its IP address.")
        }
        let origin = request.fields["origin"]
        if origin == nil, request.method != "POST" { return }
        guard origin == "http://\(host)" || origin == "https://\(host)" else {
            throw HTTPRefusal(.forbidden, "Origin must be the console's own address.")
        }
    }

    func requireWritable() throws(HTTPRefusal) {
        if isWritable { return }
        throw HTTPRefusal(
            .forbidden, "The console is read-only. Set console.write=true to change things.")
    }

    /// Another site can point its own name at this machine (DNS rebinding), but not a number.
    private func isOwn(_ host: String) -> Bool {
        let name = String(
            host.hasPrefix("[") ? host.dropFirst().prefix { $0 != "]" } : host.prefix { $0 != ":" })
        return name == "localhost" || NumericAddress.canonical(name) != nil
            || allowedHosts.contains { $0.lowercased() == name }
    }
}

internal import ApusHTTP
internal import ApusNetworking
internal import ApusPrimitives

extension ConsoleSettings {
    /// Refuses other sites in the user's browser, and other machines unless there is a login.
    func checkSource(of request: HTTPRequest, from address: String) throws(HTTPRefusal) {
        guard needsLogin || NumericAddress.isLoopback(address) else {
            throw HTTPRefusal(
                .forbidden, "Set console.password to use the console from another machine.")
        }
        guard request.hasSafeHost(allowing: allowedHosts) else {
            throw HTTPRefusal(
                .forbidden, "The console does not accept this host name. Use its IP address.")
        }
        guard needsLogin || !request.hasPassedProxy else {
            throw HTTPRefusal(
                .forbidden,
                "Set console.password to use the console through a proxy, or by another name than "
                    + "localhost.")
        }
        if request.fields["origin"] == nil, request.method != "POST" { return }
        guard request.isFromOwnOrigin else {
            throw HTTPRefusal(.forbidden, "Origin must be the console's own address.")
        }
    }

    func requireWritable() throws(HTTPRefusal) {
        if isWritable { return }
        throw HTTPRefusal(
            .forbidden, "The console is read-only. Set console.write=true to change things.")
    }
}

extension HTTPRequest {
    /// A proxy on this machine connects from loopback, wherever its client is. It shows in the fields
    /// that it adds, or in the name by which the client has called it.
    fileprivate var hasPassedProxy: Bool {
        ["forwarded", "via", "x-forwarded-for", "x-real-ip"].contains { fields[$0] != nil }
            || hostName != "localhost" && !NumericAddress.isLoopback(hostName)
    }
}

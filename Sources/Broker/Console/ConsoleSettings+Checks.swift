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

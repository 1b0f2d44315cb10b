package import ApusNetworking
package import ApusPrimitives

/// The body of a POST, and the credentials that go with it.
package struct HTTPForm: Sendable, Unprintable {
    fileprivate let body: String
    fileprivate let authorization: String

    /// - Parameter authorization: the header's value, without a line break.
    package init(_ body: String, authorization: [UInt8]) {
        self.body = body
        self.authorization = String(decoding: authorization, as: UTF8.self)
    }
}

extension Network {
    /// Fetches a document over a connection of its own, without blocking. Follows no redirect and
    /// uses no proxy. May be called from any thread.
    ///
    /// - Parameters:
    ///   - form: makes the request a POST.
    ///   - tls: a client's context. Needed for `https`, ignored for `http`.
    ///   - timeoutMilliseconds: for everything, from looking up the name to the last byte.
    ///   - completion: called once, on `loop`, unless the loop has ended.
    package func get(
        _ address: HTTPAddress, posting form: HTTPForm? = nil, tls: TLSContext?,
        on loop: any EventLoop, byteLimit: Int,
        timeoutMilliseconds: Int64,
        completion: @escaping @Sendable (Result<Bytes, HTTPFailure>) -> Void
    ) {
        var call = HTTPCall(form == nil ? "GET" : "POST", address, byteLimit: byteLimit)
        call.timeoutMilliseconds = timeoutMilliseconds
        call.fields = [("Accept", "application/json, */*")]
        if let form {
            call.fields.append(("Authorization", form.authorization))
            call.fields.append(("Content-Type", "application/x-www-form-urlencoded"))
            call.body = [.bytes(Bytes(form.body))]
        }
        var options = HTTPClient.Options()
        options.tls = tls
        options.silenceMilliseconds = timeoutMilliseconds
        options.keptMilliseconds = 0
        HTTPClient(network: self, on: loop, options: options).send(call) { outcome in
            completion(outcome.flatMap(\.document))
        }
    }
}

extension HTTPReply {
    fileprivate var document: Result<Bytes, HTTPFailure> {
        if status == 200 || status == 201 { return .success(body) }
        let advice =
            (300..<400).contains(status)
            ? ": redirects are not followed, use the final address" : ", expected 200"
        return .failure(HTTPFailure("status \(status)\(advice)", status: status))
    }
}

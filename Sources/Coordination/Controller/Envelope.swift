internal import ApusConnections
package import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

// How a broker wraps a client's request for the controller, and unwraps the response (KIP-590).
extension EnvelopeRequest {
    /// nil where there is none in Kafka's form.
    package var principal: Principal? {
        guard let data = try? DefaultPrincipalData(versionPrefixed: requestPrincipal ?? .empty)
        else { return nil }
        return Principal(type: data.type, name: data.name)
    }

    init<Request: RequestMessage>(
        around request: Request, version: Int16, of client: RequestOrigin.Client,
        forwarding: Forwarding? = nil
    ) {
        self.init()
        if let forwarding { unknownTaggedFields = [forwarding.field] }
        var writer = ByteWriter()
        RequestHeader(
            apiKey: Request.apiKey, apiVersion: version, correlationId: 0, clientId: client.id
        ).encode(into: &writer)
        request.encode(into: &writer, version: version)
        requestData = writer.finish()
        var data = DefaultPrincipalData()
        (data.type, data.name) = (client.principal.type, client.principal.name)
        requestPrincipal = data.versionPrefixed(0)
        // A link-local address ends in its interface. Simulated machines have names.
        clientHostAddress = Bytes(
            NumericAddress.bytes(of: String(client.address.prefix { $0 != "%" })) ?? [0, 0, 0, 0])
    }
}

extension EnvelopeResponse {
    /// The answer inside.
    func content<Response: ResponseMessage>(version: Int16) -> Result<Response, PeerFailure> {
        let code = ErrorCode(rawValue: errorCode) ?? .unknownServerError
        guard code == .noError, let responseData else {
            // The caller tries another node.
            if code == .notController { return .failure(.disconnected("it is not active")) }
            return .failure(.unsupported("the controller refuses the envelope: \(code)"))
        }
        do throws(DecodeError) {
            var reader = ByteReader(responseData)
            _ = try ResponseHeader(
                from: &reader, apiKey: Response.apiKey, apiVersion: version)
            return .success(try Response(from: &reader, version: version))
        } catch {
            return .failure(.unsupported("the controller's response is malformed: \(error)"))
        }
    }
}

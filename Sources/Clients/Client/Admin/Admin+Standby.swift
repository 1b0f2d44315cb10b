internal import ApusPrimitives
package import ApusWireProtocol

extension Admin {
    /// Sends a command about a standby to any broker. Throws `unsupported` if that does not know them.
    package func manageStandby(
        _ command: StandbyCommand, _ options: ManageStandbyRequest = ManageStandbyRequest()
    ) async throws -> ManageStandbyResponse {
        var request = options
        request.command = command.rawValue
        return try await ask(request) { response in
            if response.errorCode == ErrorCode.invalidRequest.rawValue,
                let reason = response.errorMessage
            {
                throw ClientError.invalid(reason)
            }
            try ClientError.check(response.errorCode, "the standby", reason: response.errorMessage)
            return response
        }
    }
}

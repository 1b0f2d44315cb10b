internal import ApusMetadata
internal import ApusWireProtocol

/// What stands before every request's body.
package struct RequestHead: Sendable {
    let apiKey: APIKey
    let version: Int16
    let correlationID: Int32
    let clientID: String?
    /// Who the client has shown to be.
    var principal = Principal.anonymous
    /// The id of the client's meter. It is a number, so that copying a call costs nothing more.
    var meterID = noMeter

    static var noMeter: Int { -1 }
}

extension ApiVersionsResponse {
    /// The version in which to answer an ApiVersions request: its own, or 0 where we lack that,
    /// with the error UNSUPPORTED_VERSION and the list all the same, so that the client can ask
    /// again (KIP-511).
    package static func answerVersion(to requested: Int16) -> Int16 {
        versions.contains(requested) ? requested : 0
    }
}

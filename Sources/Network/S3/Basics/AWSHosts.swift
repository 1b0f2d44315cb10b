/// The host names of AWS's own services, as `AWS_USE_FIPS_ENDPOINT` and `AWS_USE_DUALSTACK_ENDPOINT`
/// choose them.
struct AWSHosts: Sendable {
    private let usesFIPS: Bool
    /// Whether the names have IPv6 addresses too.
    private let isDualStack: Bool

    init(_ variables: [String: String], region: String) throws(S3Error) {
        func isSet(_ name: String) throws(S3Error) -> Bool {
            let value = variables.value(name)?.lowercased() ?? "false"
            guard value == "true" || value == "false" else {
                throw S3Error("\(name): expected true or false")
            }
            return value == "true"
        }
        usesFIPS = try isSet("AWS_USE_FIPS_ENDPOINT")
        isDualStack = try isSet("AWS_USE_DUALSTACK_ENDPOINT")
        if usesFIPS, region.hasPrefix("cn-") {
            throw S3Error("AWS_USE_FIPS_ENDPOINT: the region \(region) has no FIPS endpoints")
        }
    }

    func s3(in region: String) -> String {
        let service = (usesFIPS ? "s3-fips" : "s3") + (isDualStack ? ".dualstack" : "")
        return "\(service).\(region).\(Self.domains(of: region).usual)"
    }

    func sts(in region: String) -> String {
        // In GovCloud the usual name is the one for FIPS.
        let namesFIPS = usesFIPS && (isDualStack || !region.hasPrefix("us-gov-"))
        let domains = Self.domains(of: region)
        let domain = isDualStack ? domains.dualStack : domains.usual
        return "\(namesFIPS ? "sts-fips" : "sts").\(region).\(domain)"
    }

    private static func domains(of region: String) -> (usual: String, dualStack: String) {
        if region.hasPrefix("cn-") { return ("amazonaws.com.cn", "api.amazonwebservices.com.cn") }
        if region.hasPrefix("eusc-") { return ("amazonaws.eu", "api.amazonwebservices.eu") }
        return ("amazonaws.com", "api.aws")
    }
}

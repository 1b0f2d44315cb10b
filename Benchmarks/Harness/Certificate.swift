/// Creates `key.pem`, a self-signed `certificate.pem` for the loopback, and `store.pem` with both. Returns the
/// certificate.
@discardableResult
func createCertificate(in directory: String) throws(BenchmarkFailed) -> String {
    let script = """
        cd "$0" && openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes \
        -subj /CN=localhost -addext subjectAltName=DNS:localhost,IP:127.0.0.1 \
        -keyout key.pem -out certificate.pem && cat key.pem certificate.pem >store.pem
        """
    let maker = try ChildProcess("sh", ["-c", script, directory], errors: directory + "/key.log")
    guard maker.wait() == 0, let certificate = readStatusFile(directory + "/certificate.pem") else {
        throw BenchmarkFailed("openssl req failed: \(readStatusFile(maker.errors) ?? "")")
    }
    return certificate
}

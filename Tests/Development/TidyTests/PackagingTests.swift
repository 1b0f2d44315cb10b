import Testing

@Suite("The services and the image are confined")
struct PackagingTests {
    private func lines(_ name: String) throws -> [String] {
        try #require(SourceTree.text("Packaging/" + name)).split(separator: "\n").map { String($0) }
    }

    @Test("a unit keeps its files private", arguments: ["apus.service", "apus-controller.service"])
    func unit(name: String) throws {
        let wanted = [
            "UMask=0027", "StateDirectoryMode=0750", "CapabilityBoundingSet=", "PrivateDevices=yes",
            "RestrictNamespaces=yes",
            "SystemCallFilter=@system-service"
                + (name == "apus.service" ? " mincore cachestat" : ""),
        ]
        #expect(try Set(wanted).subtracting(lines(name)) == [])
    }

    @Test("the gateway's unit has the controller's restrictions, and can write only its state")
    func gateway() throws {
        let restrictions = try lines("apus-controller.service").drop { $0 != "ProtectHome=yes" }
        #expect(
            try Set(
                restrictions + [
                    "ProtectSystem=strict", "StateDirectory=apus-gateway",
                    "StateDirectoryMode=0750",
                ]
            ).subtracting(
                lines("apus-gateway.service")) == [])
    }

    @Test("the image's user is a number")
    func user() throws { #expect(try lines("image/Dockerfile").contains("USER 1000")) }
}

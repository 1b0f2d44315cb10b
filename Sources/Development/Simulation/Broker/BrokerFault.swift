/// What goes wrong with a broker and its clients.
enum BrokerFault: PlannedFault {
    case cutLink
    case processDeath
    case powerLoss
    case restart
    case clockJump
    case weather
    case fullDisk
    case failingSync
    case slowDisk

    var usualWeight: Int {
        switch self {
        case .cutLink: 8
        case .processDeath, .powerLoss: 3
        case .restart, .weather: 2
        case .clockJump, .fullDisk, .failingSync, .slowDisk: 1
        }
    }
}

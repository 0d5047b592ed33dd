// The etcd version that Quorate reports. Clients use it to decide which features are available.
export const ETCD_VERSION = '3.5.21'

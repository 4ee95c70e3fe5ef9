package streaming

import "errors"

func (s *service) addBridgedChannels() {}
func (e *channelEntry) closeBridge()   {}
func (s *service) startBridges() error {
	if len(s.Bridge) > 0 {
		return errors.New("stan: bridged channels are not supported")
	}
	return nil
}

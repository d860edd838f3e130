"""The scenarios, by name. Each starts with nothing but the base image."""

from . import containers, files, images, lifecycle, networks, streams, volumes

SCENARIOS = {
    scenario.__name__: scenario
    for module in (containers, lifecycle, streams, files, images, networks, volumes)
    for scenario in module.SCENARIOS
}
